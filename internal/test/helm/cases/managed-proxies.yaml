# Proxies for annotated Gateways, in a release that uses cert-manager and has its user IDs assigned.
fixedUserIDs: false
generateKeys: false
identity: {selfIssued: false, restTLS: false, trustDomain: prod.example.com}
enrolment: {enabled: true, existingSecret: my-ca}
secretsKey: {existingSecret: my-keys}
gatewayController:
  enabled: true
  proxies: annotated
  gatewayClass: managed
  controllerName: example.com/managed
  proxyDefaults:
    provider:
      type: Kubernetes
      kubernetes:
        envoyDeployment:
          pod: {annotations: {note: "it's $(HOME): $$5 # <b>"}}
          patch:
            value: {spec: {template: {spec: {securityContext: {fsGroup: 2000}}}}}
