# identity.selfIssued: requires identity.enabled
identity: {enabled: false, restTLS: false}
