# must be a Secret
identity: {enabled: true, selfIssued: true, restTLS: true, authorities: {nodes: {kind: ConfigMap}}}
enrolment: {enabled: true}
