# Three nodes, Postgres for the archive, and one proxy in the fleet "edge" with an upstream:
#
#   docker compose -f deploy/compose/docker-compose.dev.yml up --build
#   curl http://127.0.0.1:10000/
#   docker compose -f deploy/compose/docker-compose.dev.yml exec api-1 /ecpctl proxies
#
# For development only: there is no authentication. Ports are published on loopback only, because
# Docker's published ports bypass the host firewall.

name: envoy-control-plane

x-node: &node
  image: envoy-control-plane:dev
  build:
    context: ../..
  # Listening beyond loopback without authentication requires --insecure.
  command: [serve, --insecure]
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  restart: on-failure
  # A node drains for up to 30 seconds.
  stop_grace_period: 45s
  networks: [envoy-network]
  depends_on:
    postgres:
      condition: service_healthy

x-node-environment: &node-environment
  DATABASE_URL: postgres://envoy_user:dev_password@postgres:5432/envoy_control?sslmode=disable
  LOG_LEVEL: info
  LOG_FORMAT: text
  PEER_TLS: "off"
  XDS_TLS: "off"
  JOIN: api-1,api-2,api-3
  BOOTSTRAP_EXPECT: "3"
  INITIAL_MEMBERS: api-1,api-2,api-3

services:
  postgres:
    image: postgres:17-alpine
    environment:
      POSTGRES_DB: envoy_control
      POSTGRES_USER: envoy_user
      POSTGRES_PASSWORD: dev_password
    volumes: [postgres_data:/var/lib/postgresql/data]
    networks: [envoy-network]
    healthcheck:
      # Check over TCP: the temporary server that initialises the volume also responds on the Unix
      # socket.
      test: [CMD-SHELL, pg_isready -h 127.0.0.1 -U envoy_user -d envoy_control]
      interval: 2s
      timeout: 3s
      retries: 30

  api-1:
    <<: *node
    environment: {<<: *node-environment, NODE_ID: api-1, ADVERTISE_ADDR: api-1}
    ports: ["127.0.0.1:8080:8080"]
    volumes: [api_1_data:/data]

  api-2:
    <<: *node
    environment: {<<: *node-environment, NODE_ID: api-2, ADVERTISE_ADDR: api-2}
    ports: ["127.0.0.1:8081:8080"]
    volumes: [api_2_data:/data]

  api-3:
    <<: *node
    environment: {<<: *node-environment, NODE_ID: api-3, ADVERTISE_ADDR: api-3}
    ports: ["127.0.0.1:8082:8080"]
    volumes: [api_3_data:/data]

  # Applies the fleet's configuration and exits. The nodes pass their health check before they elect
  # a leader, so this may take several attempts.
  configure:
    image: envoy-control-plane:dev
    entrypoint: [/ecpctl]
    command: [apply, --fleet, edge, -f, /edge.yaml, -m, first configuration]
    environment:
      ECP_SERVER: http://api-1:8080,http://api-2:8080,http://api-3:8080
    volumes: [./edge.yaml:/edge.yaml:ro]
    networks: [envoy-network]
    restart: on-failure
    depends_on:
      api-1: {condition: service_healthy}
      api-2: {condition: service_healthy}
      api-3: {condition: service_healthy}

  envoy:
    image: envoyproxy/envoy:v1.40.2
    command: [envoy, -c, /etc/envoy/envoy.yaml]
    ports: ["127.0.0.1:10000:10000"]
    volumes: [./envoy.yaml:/etc/envoy/envoy.yaml:ro]
    networks: [envoy-network]
    restart: on-failure

  # Backend of the "web" service, at 127.0.0.1:10080 in the proxy's network namespace.
  upstream:
    image: envoyproxy/envoy:v1.40.2
    # Two Envoys in one network namespace would conflict on the hot restart socket.
    command: [envoy, -c, /etc/envoy/envoy.yaml, --disable-hot-restart]
    volumes: [./upstream.yaml:/etc/envoy/envoy.yaml:ro]
    network_mode: service:envoy
    restart: on-failure

volumes:
  postgres_data:
  api_1_data:
  api_2_data:
  api_3_data:

networks:
  envoy-network:
    driver: bridge
