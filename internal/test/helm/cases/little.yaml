# Every option off.
autoscaling: {enabled: false}
fixedUserIDs: false
zoneLabel: ""
serviceAccount: {create: false}
networkPolicy: {enabled: false}
monitoring: {annotations: false}
xds: {bootstrap: false}
generateKeys: false
identity: {enabled: false, selfIssued: false, restTLS: false}
enrolment: {enabled: false}
