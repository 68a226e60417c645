# identity.selfIssued: requires identity.enabled
identity: {selfIssued: true}
