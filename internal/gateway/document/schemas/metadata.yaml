# The stored metadata of every kind. As in Kubernetes, a null label or annotation is an empty one.
type: object
required: [name]
properties:
  name: {type: string}
  namespace: {type: string}
  creationTimestamp: {type: string, format: date-time}
  labels:
    type: object
    additionalProperties: {type: string, default: ""}
  annotations:
    type: object
    additionalProperties: {type: string, default: ""}
