# identity.restTLS: requires identity.enabled; without TLS, pass the chart's values-plaintext.yaml
identity: {enabled: false}
