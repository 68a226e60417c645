# /backup/existingClaim
backup: {to: /backup}
