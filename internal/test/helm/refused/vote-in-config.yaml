# VOTER
config: {VOTER: "true"}
