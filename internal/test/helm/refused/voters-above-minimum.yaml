# /autoscaling/minReplicas
voters: 5
