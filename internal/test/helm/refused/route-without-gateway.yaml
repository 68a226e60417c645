# parentRefs
httpRoute: {enabled: true}
