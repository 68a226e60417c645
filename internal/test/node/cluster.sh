# shellcheck shell=bash disable=SC2154 # init.sh sets the variables
# Starts Kubernetes in the isolated node. Services get 10.96.0.0/16, load balancers 10.97.0.0/16 and
# pods 10.98.0.0/16. etcd's data and the volumes are in memory, because a busy disk delays fsync.
cd /run/node || exit
export LD_LIBRARY_PATH="$debian/usr/lib/x86_64-linux-gnu"

start() { "$@" >"/var/log/$1.log" 2>&1 & }

retry() {
  local deadline=$((SECONDS + 300))
  until "$@"; do
    ((SECONDS < deadline)) || return
    sleep 1
  done
}

firewall_has_pods() { [[ "$(iptables-save)" == *KUBE-POD-FW-* ]]; }

# Only assigns the addresses; kube-proxy serves them.
load_balancer() {
  local columns=:.metadata.namespace,:.metadata.name,:.spec.clusterIP,:.status.loadBalancer.ingress
  while sleep 1; do
    kubectl get services -A --watch --no-headers --field-selector spec.type=LoadBalancer -o "custom-columns=$columns" |
      while read -r namespace name ip ingress; do
        [[ "$ingress" != "<none>" ]] || kubectl -n "$namespace" patch service "$name" --subresource status \
          --patch "status: {loadBalancer: {ingress: [{ip: ${ip/10.96/10.97}}]}}"
      done || true
  done
}

# One certificate is the CA, the server and every client, and its key signs the tokens.
cert="$PWD/cert.pem" key="$PWD/key.pem"
openssl req -x509 -newkey rsa:2048 -nodes -subj /O=system:masters/CN=tests -out "$cert" -keyout "$key" \
  -addext "subjectAltName=IP:$node,IP:10.96.0.1,DNS:kubernetes.default.svc"
install -m 600 /dev/stdin "$KUBECONFIG" <<EOF
current-context: node
contexts: [{name: node, context: {cluster: node, user: tests}}]
clusters: [{name: node, cluster: {server: "https://$node:6443", certificate-authority: $cert}}]
users: [{name: tests, user: {client-certificate: $cert, client-key: $key}}]
EOF

mkdir cni
cat >cni/pods.conflist <<EOF
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.98.0.0/16"}
}]}
EOF
cat >containerd.toml <<EOF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
restrict_oom_score_adj = true
disable_apparmor = true
sandbox_image = "pause:test"
cni = {bin_dir = "$debian/usr/lib/cni", conf_dir = "$PWD/cni"}
EOF
cat >kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $cert}}
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
oomScoreAdj: 0
resolvConf: ""
failSwapOn: false
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
volumePluginDir: $PWD/plugins
EOF

start containerd --config containerd.toml
start etcd --data-dir etcd
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$node" --authorization-mode=RBAC \
  --service-cluster-ip-range=10.96.0.0/16 --tls-cert-file="$cert" --tls-private-key-file="$key" --client-ca-file="$cert" \
  --kubelet-client-certificate="$cert" --kubelet-client-key="$key" --kubelet-preferred-address-types=InternalIP \
  --service-account-issuer=https://kubernetes.default.svc --service-account-key-file="$key" --service-account-signing-key-file="$key"
retry ctr version
"$here/image.sh" pause:test
"$here/image.sh" coredns:test
retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig="$KUBECONFIG" --secure-port=0 --leader-elect=false \
  --root-ca-file="$cert" --flex-volume-plugin-dir="$PWD/plugins"
start kube-scheduler --kubeconfig="$KUBECONFIG" --secure-port=0 --leader-elect=false
start kubelet --kubeconfig="$KUBECONFIG" --config=kubelet.yaml --node-ip="$node"
start kube-proxy --kubeconfig="$KUBECONFIG" --cluster-cidr=10.98.0.0/16 --proxy-mode=nftables --conntrack-max-per-core=0 --oom-score-adj=0
start load_balancer

# Released volumes are not reused.
for n in {1..50}; do
  mkdir -p "volumes/$n"
  cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$n}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $PWD/volumes/$n}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
EOF
done | kubectl create -f "$here/addons.yaml" -f -
kubectl -n kube-system rollout status deployment coredns --timeout=5m

# kube-router needs the registered Node. Its rules and IP sets belong to the node's network namespace.
mkdir bin
for name in iptables{,-save,-restore}; do
  ln -s "$debian/usr/sbin/xtables-nft-multi" "bin/$name"
done
export PATH="$PWD/bin:$PATH" XTABLES_LIBDIR="$LD_LIBRARY_PATH/xtables"
start kube-router --kubeconfig="$KUBECONFIG" --run-firewall --run-router=false --run-service-proxy=false \
  --service-cluster-ip-range=10.96.0.0/16
echo $! >kube-router.pid
retry firewall_has_pods
# The firewall rejects packets with ICMP errors, which the tests wait for.
echo 0 >/proc/sys/net/ipv4/icmp_ratemask

# Some reset connections stay in conntrack for this long, five minutes by default. A client that
# reuses the port meanwhile is sent to the same pod, which may be gone: "no route to host".
echo 20 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_unacknowledged
