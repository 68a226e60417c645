# One node with generated keys and a self-issued certificate.
generateKeys: true
identity: {enabled: true, selfIssued: true, restTLS: true, trustDomain: prod.example.com, restHosts: [cp.example.com]}
enrolment: {enabled: true}
voters: 1
replicaCount: 1
autoscaling: {enabled: false}
