# /identity/xdsTLS
identity: {enabled: true, xdsTLS: dial}
