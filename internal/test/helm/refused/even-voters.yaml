# /voters
voters: 4
