# /replicaCount
voters: 5
autoscaling: {enabled: false}
