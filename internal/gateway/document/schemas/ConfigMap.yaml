# The stored fields of a ConfigMap. The translator parses the certificates, if anything refers to them.
type: object
required: [data]
properties:
  data:
    type: object
    x-kubernetes-validations: [{rule: has(self.ca__dot__crt) || has(self.response__dot__body), message: must have the key ca.crt or response.body}]
    properties:
      ca.crt: {type: string}
      response.body: {type: string}
