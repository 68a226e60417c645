# A Gateway API controller with its own token and GatewayClass, for proxies outside Kubernetes.
generateKeys: false
identity: {selfIssued: false}
enrolment: {enabled: false}
secretsKey: {existingSecret: my-keys}
gatewayController:
  enabled: true
  replicaCount: 1
  tenant: eu
  tokenSecret: my-token
  gatewayClass: ""
  controllerName: example.com/external
  serviceType: none
  reach: nodes
