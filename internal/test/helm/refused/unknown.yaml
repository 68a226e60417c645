# additional properties 'replicas'
replicas: 5
