# Disables TLS and generated keys. Any client that the network policies admit can then join the
# cluster, or impersonate a proxy and read its private keys. Pass this file before your own values.
generateKeys: false
identity:
  enabled: false
  selfIssued: false
  restTLS: false
enrolment:
  enabled: false
