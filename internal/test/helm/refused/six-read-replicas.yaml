# maxReplicas
postgresql: {enabled: true, readReplicas: {autoscaling: {enabled: true, maxReplicas: 6}}}
