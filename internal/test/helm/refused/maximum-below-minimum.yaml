# autoscaling.maxReplicas: 4 is below minReplicas, 5
autoscaling: {minReplicas: 5, maxReplicas: 4}
