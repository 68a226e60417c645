# /autoscaling/minReplicas
autoscaling: {minReplicas: 2}
