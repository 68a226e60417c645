# /identity/restTLS
identity: {restTLS: true}
