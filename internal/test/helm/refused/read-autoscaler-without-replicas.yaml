# postgresql.readReplicas.replicaCount: must be between 1 and
postgresql: {enabled: true, readReplicas: {replicaCount: 0, autoscaling: {enabled: true}}}
