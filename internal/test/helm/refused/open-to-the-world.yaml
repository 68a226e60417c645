# /xds/external/sourceRanges
xds: {external: {enabled: true}}
generateKeys: false
identity: {enabled: false, selfIssued: false, restTLS: false}
enrolment: {enabled: false}
