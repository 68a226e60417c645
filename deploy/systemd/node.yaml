# Settings shared by all hosts in the cluster. Per-host settings are in node.env.
join: cp-0.example.com,cp-1.example.com,cp-2.example.com
bootstrap-expect: 3
initial-members: cp-0,cp-1,cp-2

# Require mTLS for nodes and Envoys. The systemd unit sets the certificate paths.
peer-tls: only
xds-tls: only

# Postgres stores the archive. Omit both URLs to run without one.
database-url: postgres://ecp_writer@db-1.example.com,db-2.example.com/envoy_control?target_session_attrs=read-write
database-read-url: postgres://ecp_reader@db-2.example.com,db-1.example.com/envoy_control?target_session_attrs=prefer-standby

# An S3 bucket, or a directory shared by all hosts. By default, backups stay on the leader's disk.
backup-to: s3://ecp-backups/prod?region=eu-central-1
backup-every: 1h

log-level: info
log-format: json
