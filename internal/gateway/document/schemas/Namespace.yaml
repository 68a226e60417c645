# A Namespace is stored with its metadata only.
type: object
properties: {}
