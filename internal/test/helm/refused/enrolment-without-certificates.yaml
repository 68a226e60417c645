# enrolment.enabled: requires identity.enabled
enrolment: {enabled: true}
identity: {enabled: false, selfIssued: false, restTLS: false}
