//go:build full

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const grpcDocuments = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec: {gatewayClassName: any, listeners: [{name: http, port: 8080, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: cart}
spec: {parentRefs: [{name: public}], rules: [{matches: [{method: {service: shop.Cart}}], backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: rest}
spec: {parentRefs: [{name: public}], rules: [{backendRefs: [{name: web, port: 80}]}]}
`

// grpcRecord is the data directory of a node of 2b546ee0, at feature level 13, after these commands:
//
//	ecpctl endpoints put web 127.0.0.1:1
//	ecpctl apply --fleet edge -f -   # with grpcDocuments
//
// That release let a GRPCRoute match requests of other protocols too.
const grpcRecord = "testdata/grpc-routes.tar.gz"

func TestDiffAfterTranslatorUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "")
	c.startWithData(grpcRecord)

	const (
		diff    = "diff --exit-code --fleet edge -f -"
		connect = "GRPCRoute/default/cart will no longer match Connect"
	)
	unrelated := strings.Replace(grpcDocuments, "{name: public}", "{name: public, labels: {team: shop}}", 1)
	for _, step := range []struct {
		args, input, want string
		code              int
	}{
		{diff, grpcDocuments, "ecpctl retranslate", 0},
		{"cluster finalize", "", "retranslate", 0},
		{diff + " --prune", grpcDocuments, connect, 0},
		{diff, grpcDocuments + "---\n" + emptyCluster("raw"), "added cluster raw", 5},
		{diff, unrelated, connect, 5},
		{"apply --strict --fleet edge -f -", unrelated, connect, 1},
		{"apply --strict --fleet edge -f -", grpcDocuments, connect, 1},
		{"retranslate --fleet edge", "", connect, 0},
		{diff + " --strict", grpcDocuments, "no difference", 0},
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), strings.Fields("--server "+c.servers()+" "+step.args)...)
		cmd.Stdin = strings.NewReader(step.input)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != step.code || !strings.Contains(string(out), step.want) {
			t.Errorf("%s: %v, want %d and %q in\n%s", step.args, cmd.ProcessState, step.code, step.want, tail(out, 1000))
		}
	}
}
