# voters: 1 requires
voters: 1
replicaCount: 1
