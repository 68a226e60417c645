package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	clusterType = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	goodCluster = `"@type": ` + clusterType + "\nname: web\n"
	badCluster  = `"@type": ` + clusterType + "\nname: bad\nconnect_timout: 1s\n"
	// needsLiveData refers to endpoints and to a secret, on lines 4 and 9.
	needsLiveData = goodCluster + `type: EDS
eds_cluster_config: {eds_config: {ads: {}}, service_name: shop}
transport_socket:
  name: tls
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    common_tls_context: {tls_certificate_sds_secret_configs: [{name: key, sds_config: {ads: {}}}]}
`
	liveData = `"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment
cluster_name: shop
---
"@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
name: key
tls_certificate: {certificate_chain: {filename: /missing/cert.pem}, private_key: {filename: /missing/key.pem}}
`
	// documents refers to a secret and to endpoints, on lines 7 and 14.
	documents = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: any
  listeners:
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
`
	hiddenRoute = `"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: main
virtual_hosts:
- name: all
  domains: ["*"]
  routes:
  - {match: {prefix: /}, direct_response: {status: 200}}
  - {match: {prefix: /api}, direct_response: {status: 200}}
`
)

// validateIn runs validate in a new directory with the given files. A text that starts with "->"
// is the target of a symbolic link.
func validateIn(t *testing.T, files map[string]string, args string) (code int, output string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		err := os.MkdirAll(filepath.Dir(name), 0o700)
		if target, isLink := strings.CutPrefix(text, "->"); err == nil && isLink {
			err = os.Symlink(target, name)
		} else if err == nil {
			err = os.WriteFile(name, []byte(text), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	return run(t.Context(), strings.Fields("validate "+args), &out, &out), out.String()
}

func TestValidate(t *testing.T) {
	type files = map[string]string
	one := func(text string) files { return files{"a.yaml": text} }
	for name, c := range map[string]struct {
		files files
		args  string
		code  int
		want  []string
	}{
		"valid":        {one(goodCluster), "-f a.yaml --strict --fail-on-notice", 0, []string{"valid: 1 resource, 0 warnings, 0 notices\n"}},
		"no input":     {nil, "", 2, []string{"-f is required"}},
		"missing file": {one(goodCluster), "-f a.yaml -f gone", 1, []string{"gone: no such file"}},
		"empty file":   {one("# nothing\n---\n"), "-f a.yaml", 1, []string{"found no document in a.yaml"}},
		"no files":     {files{"notes.txt": ""}, "-f .", 1, []string{"found no .yaml, .yml or .json file"}},
		"later document": {
			one("\ufeff" + strings.ReplaceAll("# ---\n---\n"+goodCluster+"--- # next\n---\n"+badCluster, "\n", "\r\n")),
			"-f a.yaml", 1,
			[]string{"error: a.yaml:9: connect_timout: "},
		},
		"every error at once": {
			files{
				"a.yaml": goodCluster + "metadata:\n    a: 1\n  b: 2\n",
				"b.JSON": "[\n\t{\"@type\": \"" + clusterType + "\",\n\t\"name\": \"b\",\n\t\"connectTimeout\": \"-1s\"},\n\t{},\n\t7\n]",
				"c.json": "{\n\"name\": \"c\",\n}",
				"d.yml":  strings.Replace(liveData, "shop\n", "shop\nendpoint: []\n", 1) + "generic: {}\n",
			},
			"-f .", 1,
			[]string{
				"error: a.yaml:5: did not find expected key", "error: b.JSON:4: connect", "error: b.JSON:5: @type is missing",
				"error: b.JSON:6: expected an object", "error: c.json:2:12: JSON does not allow a trailing comma",
				"error: d.yml:3: endpoint: ", "error: d.yml:5: ", "found 7 errors",
			},
		},
		"duplicate across files": {
			files{"a.yaml": goodCluster, "b.yaml": "\n" + goodCluster},
			"-f a.yaml b.yaml", 1,
			[]string{`error: b.yaml:2: cluster "web" appears twice in the change set, first at a.yaml:1` + "\n"},
		},
		"JSON documents in a YAML stream": {
			one(`{"@type": "` + clusterType + `", "name": "a"}` + "\n---\n" + goodCluster), "-f a.yaml", 0, []string{"2 resources"},
		},
		"linked directory": {files{"real/a.yaml": badCluster, "link": "->real"}, "-f link", 1, []string{"link/a.yaml:3: "}},
		"linked file":      {files{".data/a": badCluster, "a.yaml": "->.data/a"}, "-f . -R", 1, []string{"a.yaml:3: ", "1 error"}},
		"not recursive":    {files{"a.yaml": goodCluster, "sub/b.yaml": badCluster}, "-f .", 0, []string{"1 resource"}},
		"recursive": {
			files{"sub/b.yaml": badCluster, ".github/ci.yaml": "on: push", "sub/loop": "->.."},
			"-f . -R", 1,
			[]string{"sub/b.yaml:3: ", "1 error"},
		},

		"warnings": {one(needsLiveData), "-f a.yaml --fail-on-notice", 0, []string{
			"warning: a.yaml:4: ", "warning: a.yaml:9: ", "add --assume-endpoints shop --assume-secrets key\n",
		}},
		"strict":             {one(needsLiveData), "-f a.yaml --strict --assume-secrets key,other", 1, []string{"found 1 warning, and --strict"}},
		"assumed":            {one(needsLiveData), "-f a.yaml --strict --assume-endpoints * --assume-secrets key", 0, nil},
		"live data in files": {files{"a.yaml": needsLiveData, "b.yaml": liveData}, "-f . --strict", 0, []string{"3 resources"}},
		"notice":             {one(hiddenRoute), "-f a.yaml --strict", 0, []string{"notice: a.yaml:8: ", "unreachable"}},
		"fail on notice":     {one(hiddenRoute), "-f a.yaml --fail-on-notice", 1, []string{"found 1 notice"}},
		"documents": {one(documents), "-f a.yaml", 0, []string{
			"warning: a.yaml:7: ", "warning: a.yaml:14: ", "add --assume-endpoints shop/web --assume-secrets shop/cert\n",
		}},
		"documents, assumed": {
			files{"a.yaml": documents, "b.yaml": "{apiVersion: apps/v1, kind: Deployment}"},
			"-f . --strict --fail-on-notice --gateway shop/edge --skip-kind Deployment --assume-endpoints * --assume-secrets *", 0,
			[]string{"valid: 2 documents, 0 resources, 0 warnings"},
		},
		"invalid document": {
			one(strings.Replace(documents, "[{name: edge}]", "[{name: edge, sectionName: http}]", 1)), "-f a.yaml", 1,
			[]string{"error: a.yaml:13: spec.parentRefs[0]", "NoMatchingParent"},
		},
		"output of ecpctl get": {
			one("items:\n- type: route\n  name: main\n  version: 1-a\n  resource:\n    " + strings.ReplaceAll(hiddenRoute, "\n", "\n    ")),
			"-f a.yaml", 0,
			[]string{"notice: a.yaml:13: "},
		},
	} {
		t.Run(name, func(t *testing.T) {
			code, output := validateIn(t, c.files, c.args)
			if code != c.code {
				t.Errorf("exit code %d, want %d\n%s", code, c.code, output)
			}
			says(t, output, c.want...)
		})
	}
}

func TestValidateStandardInput(t *testing.T) {
	for input, want := range map[string]string{
		"":                                 "error: found no document in -",
		goodCluster + "---\n" + badCluster: "error: stdin:6: connect_timout: ",
		"{\"name\": \"a\"\n\"type\": 1}":   "error: stdin:2:1: expected a comma",
	} {
		var out strings.Builder
		root := rootCommand()
		root.SetArgs([]string{"validate", "-f", "-"})
		root.SetIn(strings.NewReader(input))
		root.SetErr(&out)
		if root.ExecuteContext(t.Context()) == nil {
			t.Errorf("%q is valid", input)
		}
		says(t, out.String(), want)
	}
}

func TestValidateWritesNothing(t *testing.T) {
	code, output := validateIn(t, map[string]string{"a.yaml": `"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: in
access_log: [{name: log, typed_config: {"@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog, path: access.log}}]
`}, "-f .")
	if entries, err := os.ReadDir("."); code != 0 || err != nil || len(entries) != 1 {
		t.Errorf("exit code %d, files %v (%v)\n%s", code, entries, err, output)
	}
}
