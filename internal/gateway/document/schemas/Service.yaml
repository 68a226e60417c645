# The stored fields of a Service.
type: object
properties:
  spec:
    type: object
    x-kubernetes-validations:
      - rule: "!has(self.type) || self.type != 'ExternalName' || has(self.externalName)"
        message: a Service of type ExternalName needs an externalName
    properties:
      type:
        type: string
        enum: [ClusterIP, NodePort, LoadBalancer, ExternalName]
      externalName:
        type: string
        maxLength: 254
        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.?$
      ports:
        type: array
        x-kubernetes-list-type: map
        x-kubernetes-list-map-keys: [port, protocol]
        items:
          type: object
          required: [port]
          properties:
            name: {type: string, maxLength: 63, pattern: "^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$"}
            port: {type: integer, minimum: 1, maximum: 65535}
            protocol: {type: string, enum: [TCP, UDP, SCTP], default: TCP}
            appProtocol: {type: string, minLength: 1, maxLength: 317}
