//go:build full

package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	// guarded is the namespace of a release that only its network policies protect: it has no mTLS.
	guarded        = "guarded"
	guardedRelease = release + " deploy/helm/envoy-control -n " + guarded
)

// A probe is a container from which the tests connect.
type probe struct{ namespace, pod string }

// startProbe starts a pod unless it exists. The firewall may not know the pod yet when it returns.
func (g *guide) startProbe(namespace, name, labels string) probe {
	g.shell(fmt.Sprintf(`kubectl get namespace %[1]s || kubectl create namespace %[1]s
kubectl -n %[1]s wait --for=create serviceaccount/default --timeout=5m
kubectl -n %[1]s apply -f - <<EOF
apiVersion: v1
kind: Pod
metadata: {name: %[2]s, labels: %[3]s}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "probe:test"}]
EOF
kubectl -n %[1]s wait --for=condition=Ready pod/%[2]s --timeout=5m`, namespace, name, labels))
	return probe{namespace, name}
}

func (g *guide) startScraper() probe { return g.startProbe("monitoring", "prometheus", "{}") }

// exec returns the kubectl arguments that run a program in the probe.
func (p probe) exec(program ...string) []string {
	return append([]string{"-n", p.namespace, "exec", p.pod, "-c", "probe", "--"}, program...)
}

// enforcePolicies checks what the default policies allow and deny, in a release with an archive.
func (g *guide) enforcePolicies() {
	// The probes start first, so the firewall knows them by the time that it knows the release's pods.
	const nodeLabels = "{app.kubernetes.io/name: envoy-control, app.kubernetes.io/instance: " + release +
		", app.kubernetes.io/component: node}"
	admitted := map[probe][]string{
		g.startProbe("foreign", "node", nodeLabels):                             nil,
		g.startProbe("foreign", "proxy", "{app.kubernetes.io/name: ecp-proxy}"): nil,
		g.startProbe(guarded, "neighbour", "{}"):                                {"xds"},
		g.startProbe("ingress-nginx", "ingress", "{}"):                          {"rest"},
		g.startScraper(): {"metrics"},
	}
	g.installWithArchive()
	g.checkArchive()

	peer := probe{guarded, release + "-1"}
	must(g.t, "kubectl", "-n", guarded, "debug", peer.pod, "-c", "probe", "--image=probe:test", "--profile=restricted")
	checks := g.portChecks()
	// Only ingress to xDS is allowed, but kube-router needs just one rule between two pods of the same policy.
	g.wantReachable(peer, checks, []string{"raft", "gossip-tcp", "gossip-udp", "primary", "replica", "xds"})
	for from, ports := range admitted {
		g.wantReachable(from, checks, ports)
	}

	g.checkHooks()

	// Nothing but the policies has stopped the probes.
	must(g.t, "kubectl", "-n", guarded, "delete", "networkpolicies", "--all")
	checks = g.portChecks()
	for from := range admitted {
		g.wantReachable(from, checks, slices.Collect(maps.Keys(checks)))
	}
	g.shell("kubectl delete namespace foreign ingress-nginx " + guarded + " --timeout=5m")
}

func (g *guide) installWithArchive() {
	loadImage(g.t, "postgres:test", "")
	g.shell(fmt.Sprintf(`SECRET=$(openssl rand -hex 32)
kubectl -n %[1]s create secret generic %[2]s-secrets --from-literal=JWT_SECRET=$SECRET
kubectl -n %[1]s create secret generic %[2]s-postgresql --from-literal={,postgres-,replication-}password=secret
helm install %[3]s -f %[4]s --wait --timeout 10m --set autoscaling.enabled=false,networkPolicy.retryHooks=true \
  --set postgresql.enabled=true,postgresql.image.tag=test,postgresql.readReplicas.replicaCount=1
unset ECP_CA ECP_TENANT
ECP_SERVER=http://localhost:8080
ECP_TOKEN=$(JWT_SECRET=$SECRET ecpctl token create --subject me --role admin)`, guarded, release, guardedRelease, plaintextValues))
	g.forwardAPI(guarded)
}

// checkArchive follows an event through the primary to the replica, from which a node must read.
func (g *guide) checkArchive() {
	query := "kubectl -n " + guarded + " exec " + release + "-postgresql-read-0 -c postgres -- psql envoy_control -Atc "
	g.shell("ecpctl create fleet archived --timeout 3m")
	g.await(query + `'TABLE fleet_events' | grep archived`)
	g.await("ecpctl history --fleet archived | grep fleet_put\n" +
		query + `'SELECT usename FROM pg_stat_activity' | grep envoy_control`)
}

// portChecks returns a bash command for each port of the release, which succeeds if the port responds.
func (g *guide) portChecks() map[string]string {
	running := pods(g.t, guarded)
	address := func(suffix string) string { return running[release+suffix].Status.PodIP }
	tcp := func(suffix string, port int) string { return fmt.Sprintf(": </dev/tcp/%s/%d", address(suffix), port) }
	// A memberlist ping: the message type, and a MessagePack map with the sequence number.
	const ping = `\x00\x81\xa5SeqNo\x01`
	return map[string]string{
		"rest":       tcp("-0", 8080),
		"metrics":    tcp("-0", 9090),
		"xds":        tcp("-0", 18000),
		"raft":       tcp("-0", 7000),
		"gossip-tcp": tcp("-0", 7946),
		"gossip-udp": fmt.Sprintf(`exec 3<>/dev/udp/%s/7946 && printf "%s" >&3 && head -c 1 <&3`, address("-0"), ping),
		"primary":    tcp("-postgresql-0", 5432),
		"replica":    tcp("-postgresql-read-0", 5432),
	}
}

// wantReachable waits until exactly the wanted checks succeed. The firewall rejects packets instead of
// dropping them, so a timeout is not accepted as a denial.
func (g *guide) wantReachable(from probe, checks map[string]string, want []string) {
	g.t.Helper()
	for name, check := range checks {
		testkit.Eventually(g.t, fmt.Sprintf("%s from %v", name, from), func() error {
			out, err := try(g.t, "kubectl", from.exec("timeout", "5", "bash", "-c", check)...)
			allowed := slices.Contains(want, name)
			switch {
			case err == nil && !allowed:
				return errors.New("the port is reachable")
			case err == nil:
				return nil
			case !allowed && strings.Contains(out, "Connection refused"):
				return nil
			default:
				return fmt.Errorf("%w: %s", err, out)
			}
		})
	}
}

// checkHooks checks that the chart's hooks wait until the firewall admits their pods. If the voters
// hook took the nodes for stopped, the upgrade would remove two of three voters.
func (g *guide) checkHooks() {
	g.withSlowFirewall(release+"-test", "helm test -n "+guarded+" "+release)
	g.withSlowFirewall(release+"-voters", "helm upgrade "+guardedRelease+" --reuse-values --set voters=1,replicaCount=1")
	g.shell("kubectl -n " + guarded + " rollout status statefulset " + release + " --timeout=3m")
	g.await(`ecpctl cluster -o json | jq -e '.nodes | ., (map(select(.role == "voter")) | length == 1)'`)
	g.await("ecpctl get fleets --strong")
}

// withSlowFirewall runs a command, and freezes the firewall's rules until a pod with a name prefix has
// run for a few seconds. Kubernetes does not delay a pod until the policies apply to it.
func (g *guide) withSlowFirewall(prefix, line string) {
	g.shell(fmt.Sprintf(`firewall=$(</run/node/kube-router.pid)
trap 'kill -CONT $firewall' EXIT
kill -STOP $firewall
%s &
while kill -0 $! && ! kubectl -n %s get pods --field-selector status.phase!=Pending | grep ^%s; do sleep 1; done
sleep 3
kill -CONT $firewall
wait $!`, line, guarded, prefix))
}
