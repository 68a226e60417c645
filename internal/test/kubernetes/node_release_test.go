//go:build full

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// gatewayRelease has the Helm arguments of the quick start's release.
const gatewayRelease = release + " deploy/helm/envoy-control -n " + plain + " -f deploy/helm/envoy-control/values-gateway.yaml"

// await repeats commands until all of them succeed.
func (g *guide) await(commands string) {
	g.t.Helper()
	testkit.Eventually(g.t, commands, func() error {
		if out, err := try(g.t, "bash", "-euo", "pipefail", "-c", "cd '"+g.dir+"'; source .variables; sleep 1\n"+commands); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

// serve installs the quick start unless it is running, and makes the reader a cluster admin. Until stop
// is called or the test ends, requests are sent to the Gateway, and each must succeed.
func (g *guide) serve() (stop func()) {
	if g.shell("helm list -q -n "+plain) == "" {
		g.follow("Quick start")
		g.follow("Serve HTTPS")
	}
	g.shell("kubectl get secret hello -o jsonpath='{.data.tls\\.crt}' | base64 -d >hello.pem")
	g.follow("Send a request", greeting)
	g.awaitProxies()
	g.follow("Use ecpctl")
	g.shell("ECP_TOKEN=$(JWT_SECRET=$SECRET ECP_TENANT= ecpctl token create --subject me --role admin)")
	return sendRequests(g.t, g.shell("printf https://$ADDRESS"), g.trustHello())
}

// awaitProxies waits until all proxies have the current pod template and serve the application.
func (g *guide) awaitProxies() {
	g.shell("kubectl rollout status deployment " + proxies + " --timeout=5m")
	for _, pod := range g.proxyPods() {
		g.wantHello(pod, ":80/")
	}
}

// awaitNodes waits until the cluster consists of n ready, healthy nodes.
func (g *guide) awaitNodes(n int32) {
	g.t.Helper()
	ready(g.t, plain, release, n)
	g.await(fmt.Sprintf(`ecpctl cluster -o json | jq -e '.nodes | ., length == %d and all(.healthy and .warning == null)'`, n))
}

// wantChangesDelivered checks that a new route reaches every proxy.
func (g *guide) wantChangesDelivered() {
	name := filepath.Base(g.t.Name())
	g.createRoute(name, "http")
	for _, pod := range g.proxyPods() {
		g.wantResponse(greeting+"200", "http://"+pod.IP+"/"+name)
	}
}

// upgradeFromRelease installs the chart and the image of an earlier commit, and upgrades both.
func (g *guide) upgradeFromRelease() {
	commit := os.Getenv("ECP_UPGRADE_FROM")
	binaries, err := local.Released(g.t.Context(), commit)
	if err != nil {
		g.t.Fatal(err)
	}
	loadImage(g.t, "envoy-control-plane:"+commit, binaries)
	shell(g.t, "git archive --prefix=released/ "+commit+" deploy/helm | tar -x -C '"+g.dir+"'")
	g.text = strings.NewReplacer(
		" deploy/helm/", " released/deploy/helm/", "helm install ", "helm install --set-string image.tag="+commit+" ",
	).Replace(g.text)
	g.serve()
	g.await(`ecpctl cluster -o json | jq -e '.nodes | ., all(.build | contains("` + commit[:7] + `"))'`)

	old := g.Pods(controller + "-")
	g.shell("helm upgrade " + gatewayRelease + " --wait --timeout 10m")
	g.waitUntilDeleted(old)
	g.awaitNodes(3)
	g.wantChangesDelivered()
	g.shell("ecpctl cluster finalize")
	g.await(fmt.Sprintf(`ecpctl cluster -o json | jq -e '.feature_level | ., . == %d'`, fsm.SupportedLevel))
	g.awaitProxies()
	testkit.Until(g.t, "replaced proxies have drained", func() bool { return len(g.Pods(proxies+"-")) == 2 })
	g.checkPermissions()
}

// scaleNodes adds and removes a non-voter, as the autoscaler does. Its volume is retained.
func (g *guide) scaleNodes() {
	g.serve()
	scale := func(n int32) {
		g.shell(fmt.Sprintf("kubectl -n %s scale statefulset %s --replicas %d", plain, release, n))
		g.awaitNodes(n)
	}
	scale(4)
	scale(3)
	g.shell("ecpctl cluster finalize; kubectl -n " + plain + " get pvc data-" + release + "-3")
	scale(4)
	g.shell("ecpctl cluster remove " + release + "-3")
	scale(3)
	scale(4)
	g.await("kubectl -n " + plain + " get pdb " + release + " -o json | jq -e '.status | ., .disruptionsAllowed > 0'")
	scale(3)
}

// upgradeOnTaintedNode checks that the chart's hooks and its test tolerate the same taints as the nodes.
func (g *guide) upgradeOnTaintedNode() {
	g.serve()
	g.shell("kubectl taint node node dedicated:NoSchedule")
	g.shell("helm upgrade " + gatewayRelease + " --set networkPolicy.retryHooks=true" +
		` --set-json 'tolerations=[{"key": "dedicated", "operator": "Exists"}]' --wait --timeout 10m`)
	g.awaitNodes(3)
	g.shell("helm test -n " + plain + " " + release)
	g.shell("kubectl taint node node dedicated-")
}

// applyRenderedChart installs and upgrades a second release without Helm's hooks, as GitOps tools do.
func (g *guide) applyRenderedChart() {
	g.shell(`kubectl create namespace rendered
apply() {
  helm template ` + release + ` deploy/helm/envoy-control -n rendered -f deploy/helm/envoy-control/values-small.yaml \
    --kube-version 1.34.3 "$@" | kubectl -n rendered apply -f -
}
apply --set image.tag=0.1.0 --show-only templates/create-keys.yaml
kubectl -n rendered wait --for=condition=Complete job --all --timeout=5m
for tag in 0.1.0 v9; do
  apply --set image.tag=$tag
  kubectl -n rendered rollout status statefulset ` + release + ` --timeout=5m
done`)
	if got := images(g.t, "rendered"); got != "envoy-control-plane:v9" {
		g.t.Errorf("the nodes run %s, want the tag v9", got)
	}
	g.shell("kubectl delete namespace rendered --timeout=5m")
}

// recoverQuorum destroys two of three voters with their volumes, and follows the runbook.
func (g *guide) recoverQuorum() {
	g.serve()
	g.shell("ecpctl create tenant survivor")
	g.await("ecpctl cluster -o json | jq -e '.nodes | map(.applied) | ., min == max'")
	g.shell(fmt.Sprintf("kubectl cordon node; kubectl -n %s delete {pvc/data-,pod/}%s-{1,2} --wait=false", plain, release))
	g.await("! ecpctl get tenants --strong --timeout 5s")
	g.shell("kubectl uncordon node")

	_, section, _ := strings.Cut(g.shell("cat deploy/runbooks/NoQuorum.md"), "# On Kubernetes\n")
	blocks := strings.Split(section, "```\n")
	if len(blocks) == 1 {
		g.t.Fatal("the runbook has no commands for Kubernetes")
	}
	for i := 1; i < len(blocks); i += 2 {
		g.t.Log(g.shell(blocks[i]))
	}
	g.awaitNodes(3)
	g.shell("ecpctl get tenants --strong | grep survivor")
	g.wantChangesDelivered()
}
