# enrolment.enabled: requires identity.enabled
enrolment: {enabled: true}
