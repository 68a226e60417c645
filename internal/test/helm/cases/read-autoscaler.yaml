# Autoscaled read replicas, with a fixed number of nodes.
autoscaling: {enabled: false}
postgresql: {enabled: true, readReplicas: {autoscaling: {enabled: true}}}
