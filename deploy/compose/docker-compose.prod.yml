# Production on one or more Docker hosts, Swarm included: three nodes, Postgres
# with a replica, nginx, Prometheus, Alertmanager, Grafana.
#
#   deploy/compose/make-secrets.sh /etc/envoy-control-plane
#   cp deploy/compose/prod.env.example .env        # and fill it in
#   docker compose -f deploy/compose/docker-compose.prod.yml --env-file .env up -d
#   compose() { docker compose -f deploy/compose/docker-compose.prod.yml --env-file .env "$@"; }
#   token="$(compose exec -T api-1 /ecpctl token create --subject me --role admin)"
#   compose exec -e ECP_TOKEN="$token" api-1 /ecpctl cluster
#
# The nodes are three services rather than three replicas, because each voter needs a stable name
# and volume. In Swarm (docker stack deploy), pin each node to a host with a placement constraint,
# and give the networks "driver: overlay" with the "encrypted" option. Secrets are read on the
# machine that runs the command; mounted directories must exist on every host.
#
# Docker's published ports bypass the host firewall. Only nginx is therefore published beyond
# loopback, and its xDS port only after you set XDS_ADDRESS to an address that Envoys can reach.

name: envoy-control-plane

x-restart: &restart
  restart: unless-stopped
  logging:
    driver: json-file
    options: {max-size: 50m, max-file: "5"}

x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]

x-node: &node
  <<: [*restart, *hardened]
  image: ${ECP_IMAGE:?set it to an image with a pinned tag, never latest}
  command: [serve]
  # A node drains for up to 30 seconds.
  stop_grace_period: 45s
  # Certificates are in a mounted directory instead: a Compose secret is a single file, so a
  # container would keep the old certificate after a renewal.
  secrets: [jwt_secret, secrets_key, gossip_key]
  ulimits:
    nofile: 65536
  depends_on:
    postgres-primary:
      condition: service_healthy
  deploy:
    update_config: {parallelism: 1, delay: 10s, order: stop-first, failure_action: rollback, monitor: 60s}
    rollback_config: {parallelism: 1, order: stop-first}
    restart_policy: {condition: on-failure, delay: 5s}
    resources:
      limits: {cpus: "2", memory: 2G}
      reservations: {cpus: "0.5", memory: 512M}

x-node-environment: &node-environment
  DATABASE_URL: postgres://${DB_USER:-ecp}@postgres-primary:5432/envoy_control
  DATABASE_READ_URL: postgres://${DB_USER:-ecp}@postgres-replica,postgres-primary:5432/envoy_control?target_session_attrs=prefer-standby
  PGPASSWORD: ${DB_PASSWORD:?}
  PGSSLMODE: verify-full
  PGSSLROOTCERT: /run/certificates/postgres.crt
  JWT_SECRET_FILE: /run/secrets/jwt_secret
  SECRETS_KEY_FILE: /run/secrets/secrets_key
  GOSSIP_KEY_FILE: /run/secrets/gossip_key
  # Require mTLS for nodes and Envoys.
  PEER_TLS: only
  PEER_CA: /run/certificates/nodes.crt
  XDS_TLS: only
  XDS_CLIENT_CA: /run/certificates/proxies.crt
  # Trust the client address that nginx forwards.
  TRUSTED_PROXIES: ${FRONTEND_NET:-172.31.241}.0/24
  JOIN: api-1,api-2,api-3
  BOOTSTRAP_EXPECT: "3"
  INITIAL_MEMBERS: api-1,api-2,api-3
  BACKUP_TO: ${BACKUP_TO-}
  AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID-}
  AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY-}
  GOMEMLIMIT: 1800MiB
  LOG_LEVEL: ${LOG_LEVEL:-info}
  LOG_FORMAT: json

# Nodes have fixed addresses on nginx's networks, because nginx resolves names only at startup and a
# recreated node would get a new address. The "resolve" option of nginx 1.27.3 needs the address of
# a DNS server, which differs between container engines.
x-node-networks: &node-networks
  backend-network:
  monitoring-network:

services:
  api-1:
    <<: *node
    environment:
      <<: *node-environment
      NODE_ID: api-1
      ADVERTISE_ADDR: api-1
      ZONE: a
      PEER_CERT: /run/certificates/api-1.crt
      PEER_KEY: /run/certificates/api-1.key
    networks:
      <<: *node-networks
      frontend-network: {ipv4_address: "${FRONTEND_NET:-172.31.241}.11"}
      data-plane-network: {ipv4_address: "${DATA_PLANE_NET:-172.31.242}.11"}
    volumes: ["api_1_data:/data", "${SECRETS_DIR:?}/certificates:/run/certificates:ro"]

  api-2:
    <<: *node
    environment:
      <<: *node-environment
      NODE_ID: api-2
      ADVERTISE_ADDR: api-2
      ZONE: b
      PEER_CERT: /run/certificates/api-2.crt
      PEER_KEY: /run/certificates/api-2.key
    networks:
      <<: *node-networks
      frontend-network: {ipv4_address: "${FRONTEND_NET:-172.31.241}.12"}
      data-plane-network: {ipv4_address: "${DATA_PLANE_NET:-172.31.242}.12"}
    volumes: ["api_2_data:/data", "${SECRETS_DIR:?}/certificates:/run/certificates:ro"]

  api-3:
    <<: *node
    environment:
      <<: *node-environment
      NODE_ID: api-3
      ADVERTISE_ADDR: api-3
      ZONE: c
      PEER_CERT: /run/certificates/api-3.crt
      PEER_KEY: /run/certificates/api-3.key
    networks:
      <<: *node-networks
      frontend-network: {ipv4_address: "${FRONTEND_NET:-172.31.241}.13"}
      data-plane-network: {ipv4_address: "${DATA_PLANE_NET:-172.31.242}.13"}
    volumes: ["api_3_data:/data", "${SECRETS_DIR:?}/certificates:/run/certificates:ro"]

  postgres-primary:
    <<: *restart
    image: postgres:17-alpine
    # Nothing here would prune a WAL archive, so it would fill the disk that the nodes use too.
    command:
      [postgres, -c, config_file=/etc/postgresql/postgresql-4gb.conf,
       -c, archive_mode=off, -c, archive_timeout=0,
       -c, ssl=on, -c, ssl_cert_file=/run/certificates/postgres.crt, -c, ssl_key_file=/run/certificates/postgres.key]
    environment:
      POSTGRES_DB: envoy_control
      POSTGRES_USER: ${DB_USER:-ecp}
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
      REPLICATION_PASSWORD: ${REPLICATION_PASSWORD:?}
    volumes:
      - postgres_primary_data:/var/lib/postgresql/data
      - ../postgres:/etc/postgresql:ro
      - ../postgres/make-primary.sh:/docker-entrypoint-initdb.d/make-primary.sh:ro
      - ${SECRETS_DIR:?}/certificates:/run/certificates:ro
    networks: [backend-network]
    shm_size: 256m
    stop_grace_period: 60s
    healthcheck: &postgres-health
      # Check over TCP: the temporary server that initialises the volume also responds on the Unix
      # socket.
      test: [CMD-SHELL, pg_isready -h 127.0.0.1 -U $$POSTGRES_USER -d envoy_control]
      interval: 5s
      timeout: 3s
      retries: 20
    deploy:
      resources:
        limits: {cpus: "2", memory: 4G}

  postgres-replica:
    <<: *restart
    image: postgres:17-alpine
    user: postgres
    # Not set as container variables, because the health check connects to an IP address that the
    # certificate does not cover.
    entrypoint:
      [env, PGSSLMODE=verify-full, PGSSLROOTCERT=/run/certificates/postgres.crt,
       /etc/postgresql/make-replica.sh, /var/lib/postgresql/data, postgres-primary, "5432", replica_1, --]
    command:
      [postgres, -D, /var/lib/postgresql/data, -c, config_file=/etc/postgresql/postgresql-4gb.conf,
       -c, archive_mode=off, -c, archive_timeout=0,
       -c, ssl=on, -c, ssl_cert_file=/run/certificates/postgres.crt, -c, ssl_key_file=/run/certificates/postgres.key]
    environment:
      POSTGRES_USER: ${DB_USER:-ecp}
      REPLICATION_PASSWORD: ${REPLICATION_PASSWORD:?}
    volumes:
      - postgres_replica_data:/var/lib/postgresql/data
      - ../postgres:/etc/postgresql:ro
      - ${SECRETS_DIR:?}/certificates:/run/certificates:ro
    networks: [backend-network]
    shm_size: 256m
    stop_grace_period: 60s
    healthcheck: *postgres-health
    depends_on:
      postgres-primary:
        condition: service_healthy
    deploy:
      resources:
        limits: {cpus: "1", memory: 4G}

  postgres-exporter:
    <<: [*restart, *hardened]
    image: quay.io/prometheuscommunity/postgres-exporter:v0.17.1
    environment:
      DATA_SOURCE_URI: postgres-primary:5432/envoy_control?sslmode=verify-full&sslrootcert=/run/certificates/postgres.crt
      DATA_SOURCE_USER: ${DB_USER:-ecp}
      DATA_SOURCE_PASS: ${DB_PASSWORD:?}
    volumes: ["${SECRETS_DIR:?}/certificates:/run/certificates:ro"]
    networks: [backend-network, monitoring-network]
    deploy:
      resources:
        limits: {cpus: "0.2", memory: 128M}

  nginx:
    <<: [*restart, *hardened]
    image: nginx:1.28-alpine
    command: [nginx, -g, daemon off;]
    entrypoint: []
    user: "101:101"
    sysctls: {net.ipv4.ip_unprivileged_port_start: 0}
    ports: ["80:80", "443:443", "${XDS_ADDRESS:-127.0.0.1}:18000:18000"]
    volumes:
      - ../nginx/nginx.conf:/etc/nginx/nginx.conf:ro
      - ${TLS_DIR:?set it to the directory that contains tls.crt and tls.key}:/etc/nginx/ssl:ro
    tmpfs: [/tmp]
    networks: [frontend-network, data-plane-network]
    ulimits:
      nofile: 65536
    # Upstream hostnames must resolve when nginx starts.
    depends_on:
      api-1: {condition: service_started}
      api-2: {condition: service_started}
      api-3: {condition: service_started}
    deploy:
      resources:
        limits: {cpus: "1", memory: 1G}

  prometheus:
    <<: [*restart, *hardened]
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.time=30d]
    volumes:
      - ../monitoring/prometheus/static.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/rules:/etc/prometheus/rules:ro
      - prometheus_data:/prometheus
    ports: ["127.0.0.1:9090:9090"]
    networks: [monitoring-network]
    deploy:
      resources:
        limits: {cpus: "1", memory: 2G}

  alertmanager:
    <<: [*restart, *hardened]
    image: prom/alertmanager:v0.28.1
    command: [--config.file=/etc/alertmanager/alertmanager.yml, --storage.path=/alertmanager]
    volumes:
      - ../monitoring/prometheus/alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro
      - alertmanager_data:/alertmanager
    networks: [monitoring-network]
    deploy:
      resources:
        limits: {cpus: "0.2", memory: 128M}

  grafana:
    <<: *restart
    image: grafana/grafana:12.1.1
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?}
      GF_USERS_ALLOW_SIGN_UP: "false"
    volumes:
      - ../monitoring/grafana:/etc/grafana/provisioning:ro
      - ../monitoring/dashboards:/var/lib/grafana/dashboards:ro
      - grafana_data:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]
    networks: [monitoring-network]
    deploy:
      resources:
        limits: {cpus: "0.5", memory: 512M}

secrets:
  jwt_secret:
    file: ${SECRETS_DIR:?set it to the directory that make-secrets.sh created}/jwt-secret
  secrets_key:
    file: ${SECRETS_DIR:?}/secrets-key
  gossip_key:
    file: ${SECRETS_DIR:?}/gossip-key

volumes:
  api_1_data:
  api_2_data:
  api_3_data:
  postgres_primary_data:
  postgres_replica_data:
  prometheus_data:
  alertmanager_data:
  grafana_data:

networks:
  backend-network:
    internal: true
  frontend-network:
    ipam: {config: [{subnet: "${FRONTEND_NET:-172.31.241}.0/24"}]}
  data-plane-network:
    ipam: {config: [{subnet: "${DATA_PLANE_NET:-172.31.242}.0/24"}]}
  monitoring-network:
