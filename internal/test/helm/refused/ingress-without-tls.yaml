# /ingress/tls
ingress: {enabled: true, tls: []}
