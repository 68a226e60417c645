# replicaCount: must not be below voters
replicaCount: 1
autoscaling: {enabled: false}
