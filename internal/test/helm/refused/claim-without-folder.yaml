# /backup/existingClaim
backup: {to: "s3://b", existingClaim: c}
