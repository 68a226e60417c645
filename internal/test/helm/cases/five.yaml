# Five voters among a fixed number of nodes, backups to S3.
voters: 5
replicaCount: 7
autoscaling: {enabled: false}
backup:
  to: s3://ecp-backups/prod?region=eu-central-1
  keep: 48
  keepFor: 720h
image:
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
persistence: {whenScaled: Delete, size: 1Ti, storageClass: fast}
xds: {bootstrap: false}
region: eu
