# The stored fields of a ConfigMap. The translator parses the certificates, if anything refers to them.
type: object
required: [data]
properties:
  data:
    type: object
    required: [ca.crt]
    properties:
      ca.crt: {type: string}
