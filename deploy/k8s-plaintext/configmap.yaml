# Settings shared by all nodes. Per-node settings (id and address) are in the
# StatefulSet, and credentials are in the Secret.
#   JOIN resolves to all nodes, whether or not they are ready.
#   INITIAL_MEMBERS bootstrap the cluster once, and are its only voters (VOTER).
#   AUTOSCALED makes the other pods members only while they run.
#   FORGET_AFTER=0 lets any pod return with its name and data, also with an older image.
#   GOMEMLIMIT is 90% of the container's memory limit.
#   INSECURE_XDS admits proxies without certificates; the NetworkPolicy then
#   controls which ones can connect.
apiVersion: v1
kind: ConfigMap
metadata:
  name: envoy-control-config
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
data:
  AUTOSCALED: "true"
  BOOTSTRAP_EXPECT: "3"
  DATA_DIR: "/data"
  FORGET_AFTER: "0"
  GOMEMLIMIT: "1843MiB"
  GOSSIP_PORT: "7946"
  GRPC_PORT: "18000"
  INITIAL_MEMBERS: "api-server-0,api-server-1,api-server-2"
  INSECURE_XDS: "true"
  JOIN: "api-server.envoy-control.svc"
  LOG_FORMAT: "json"
  LOG_LEVEL: "info"
  METRICS_PORT: "9090"
  PEER_TLS: "off"
  RAFT_PORT: "7000"
  SERVER_PORT: "8080"
  STOP_TIMEOUT: "25s"
  VOTER: "initial"
  XDS_TLS: "off"
