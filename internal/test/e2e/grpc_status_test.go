//go:build full

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// In the documents of a targetCase, NAME is the name of its fleet, and PORT is that of a working backend.
// The clusters NAME and NAME-empty always exist, and only the first has endpoints.
const (
	toWorking = `{match: {prefix: ""}, route: {cluster: NAME}}`
	toEmpty   = `{match: {prefix: ""}, route: {cluster: NAME-empty}}`
	toOther   = `{match: {prefix: ""}, route: {cluster: NAME-other}}`
	anAddress = `endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: PORT}}}`
	viaEDS    = `type: EDS, eds_cluster_config: {eds_config: {ads: {}}}`
	// aLocality works.
	aLocality = `{locality: {zone: a}, load_balancing_weight: 1, lb_endpoints: [{` + anAddress + `}]}`
)

func xdsDocument(kind, fields string) string {
	return fmt.Sprintf("---\n{\"@type\": type.googleapis.com/envoy.config.%s, %s}\n", kind, fields)
}

func withHosts(hosts string) string {
	return xdsDocument("route.v3.RouteConfiguration", "name: greeter, virtual_hosts: ["+hosts+"]")
}

func hostFor(domain string, routes ...string) string {
	return fmt.Sprintf("{name: %[1]q, domains: [%[1]q], routes: [%s]}", domain, strings.Join(routes, ", "))
}

func withRoutes(routes ...string) string { return withHosts(hostFor("*", routes...)) }

func withSplit(clusters string) string {
	return withRoutes(`{match: {prefix: ""}, route: {weighted_clusters: {clusters: [` + clusters + `]}}}`)
}

// withCluster routes all calls to the cluster NAME-other.
func withCluster(fields string) string {
	return withRoutes(toOther) + xdsDocument("cluster.v3.Cluster", "name: NAME-other, "+fields)
}

func withAggregate(members string) string {
	return withCluster(`cluster_type: {name: envoy.clusters.aggregate, typed_config: {` +
		`"@type": type.googleapis.com/envoy.extensions.clusters.aggregate.v3.ClusterConfig, clusters: [` + members + `]}}`)
}

func withEndpoints(fields string) string {
	return withCluster(viaEDS) + xdsDocument("endpoint.v3.ClusterLoadAssignment", "cluster_name: NAME-other, "+fields)
}

func withHealth(health string) string {
	return withEndpoints(`endpoints: [{locality: {}, load_balancing_weight: 1, lb_endpoints: [{health_status: ` + health + `, ` + anAddress + `}]}]`)
}

func withDrops(percent string) string {
	return withEndpoints(`endpoints: [` + aLocality + `], policy: {drop_overloads: [{category: a, drop_percentage: {numerator: ` + percent + `}}]}`)
}

func withMaxRequests(thresholds string) string {
	return withCluster(`type: EDS, eds_cluster_config: {service_name: NAME, eds_config: {ads: {}}}, circuit_breakers: {thresholds: [` + thresholds + `]}`)
}

// targetCase is a configuration for the listener "greeter".
type targetCase struct {
	documents string
	// target defaults to that of the listener.
	target string
	// cause is a part of the problem's cause, or empty if calls succeed.
	cause string
}

// apply creates the case's fleet, and returns the bootstrap of a client with the same name.
func (test targetCase) apply(c *cluster, fleet, port string) []byte {
	c.t.Helper()
	documents := namesOfGreeter()["plain"].withFilter(faultFilter) +
		xdsDocument("cluster.v3.Cluster", "name: NAME, "+viaEDS) +
		xdsDocument("cluster.v3.Cluster", "name: NAME-empty, "+viaEDS) +
		xdsDocument("endpoint.v3.ClusterLoadAssignment", "cluster_name: NAME, endpoints: ["+aLocality+"]") +
		xdsDocument("endpoint.v3.ClusterLoadAssignment", "cluster_name: NAME-empty") +
		test.documents
	c.ecpctl(0, strings.NewReplacer("NAME", fleet, "PORT", port).Replace(documents), "apply", "-f", "-", "--fleet", fleet)
	return []byte(c.ecpctl(0, "", "bootstrap", fleet, "--fleet", fleet, "--grpc"))
}

func routeCases() map[string]targetCase {
	const (
		respond   = `{match: {prefix: ""}, direct_response: {status: 200}}`
		byHeader  = `{match: {prefix: ""}, route: {cluster_header: x-cluster}}`
		withQuery = `{match: {prefix: "", query_parameters: [{name: a, present_match: true}]}, route: {cluster: %s}}`
		never     = `{match: {prefix: "", runtime_fraction: {default_value: {numerator: 0}}}, route: {cluster: %s}}`
		noHost    = `has no virtual host for "greeter"`
		noRoute   = "has no route in virtual host"
		badAction = `whose action is not "route"`
		empty     = `-empty" has no endpoints`
	)
	return map[string]targetCase{
		"plain":          {documents: withRoutes(toWorking)},
		"no-listener":    {documents: withRoutes(toWorking), target: "xds:///greter", cause: `"greter" fail: an application requests a listener`},
		"no-table":       {cause: `refers to route "greeter", which does not exist`},
		"other-domain":   {documents: withHosts(hostFor("shop", toWorking)), cause: noHost},
		"domain-port":    {documents: withHosts(hostFor("greeter:443", toWorking)), cause: noHost},
		"suffix-domain":  {documents: withHosts(hostFor("*", toEmpty) + "," + hostFor("*ter", toWorking))},
		"empty-wildcard": {documents: withHosts(hostFor("greeter*", toWorking))},
		"exact-domain":   {documents: withHosts(hostFor("*", toWorking) + "," + hostFor("greeter", toEmpty)), cause: empty},
		"no-routes":      {documents: withRoutes(), cause: noRoute},
		"no-slash":       {documents: withRoutes(`{match: {prefix: grpc.health}, route: {cluster: NAME}}`), cause: noRoute},
		"rest-prefix":    {documents: withRoutes(`{match: {prefix: /api/v1/}, route: {cluster: NAME}}`), cause: noRoute},
		"rest-path":      {documents: withRoutes(`{match: {path: /healthz}, route: {cluster: NAME}}`), cause: noRoute},
		"method-prefix":  {documents: withRoutes(`{match: {prefix: /grpc.health.v1.Health/Ch}, route: {cluster: NAME}}`)},
		"one-method":     {documents: withRoutes(`{match: {path: /grpc.health.v1.Health/Check}, route: {cluster: NAME}}`, respond)},
		"response":       {documents: withRoutes(respond, toWorking), cause: badAction},
		"redirect":       {documents: withRoutes(`{match: {prefix: /}, redirect: {host_redirect: a}}`, toWorking), cause: badAction},
		"non-forwarding": {documents: withRoutes(`{match: {prefix: ""}, non_forwarding_action: {}}`), cause: badAction},
		"some-responses": {documents: withRoutes(`{match: {prefix: /Admin/}, direct_response: {status: 403}}`, toWorking)},
		"header-match":   {documents: withRoutes(`{match: {prefix: "", headers: [{name: a, present_match: true}]}, route: {cluster: NAME-empty}}`, toWorking)},
		"only-header":    {documents: withRoutes(byHeader), cause: noRoute},
		"after-header":   {documents: withRoutes(byHeader, toWorking)},
		"only-query":     {documents: withRoutes(fmt.Sprintf(withQuery, "NAME")), cause: noRoute},
		"after-query":    {documents: withRoutes(fmt.Sprintf(withQuery, "NAME-empty"), toWorking)},
		"only-never":     {documents: withRoutes(fmt.Sprintf(never, "NAME")), cause: noRoute},
		"after-never":    {documents: withRoutes(fmt.Sprintf(never, "NAME-empty"), toWorking)},
		"split":          {documents: withSplit(`{name: NAME-empty, weight: 1}, {name: NAME, weight: 1}`)},
		"split-missing":  {documents: withSplit(`{name: nowhere, weight: 1}, {name: NAME, weight: 1}`)},
		"split-zero":     {documents: withSplit(`{name: NAME-empty, weight: 1}, {name: NAME, weight: 0}`), cause: empty},
	}
}

func clusterCases() map[string]targetCase {
	const unhealthy = "has no healthy endpoint"
	return map[string]targetCase{
		"no-cluster":        {documents: withRoutes(toOther), cause: `-other", which does not exist`},
		"dns":               {documents: withCluster(`type: LOGICAL_DNS, load_assignment: {cluster_name: a, endpoints: [` + aLocality + `]}`)},
		"aggregate":         {documents: withAggregate("NAME-empty, NAME")},
		"aggregate-missing": {documents: withAggregate("NAME, nowhere"), cause: `"nowhere", which does not exist`},
		"aggregate-empty":   {documents: withAggregate("NAME-empty"), cause: "has no endpoints"},
		"no-requests":       {documents: withMaxRequests("{max_requests: 0}"), cause: "max_requests 0"},
		"some-requests":     {documents: withMaxRequests("{priority: HIGH, max_requests: 0}, {max_connections: 0}")},
		"no-service":        {documents: withCluster(viaEDS), cause: "has no endpoints"},
		"no-weight":         {documents: withEndpoints(`endpoints: [{locality: {}, lb_endpoints: [{` + anAddress + `}]}]`), cause: "load_balancing_weight"},
		"second-priority":   {documents: withEndpoints(`endpoints: [{locality: {}, load_balancing_weight: 1}, {priority: 1, ` + aLocality[1:] + `]`)},
		"healthy":           {documents: withHealth("HEALTHY")},
		"unhealthy":         {documents: withHealth("UNHEALTHY"), cause: unhealthy},
		"draining":          {documents: withHealth("DRAINING"), cause: unhealthy},
		"degraded":          {documents: withHealth("DEGRADED"), cause: unhealthy},
		"some-drops":        {documents: withDrops("50")},
		"only-drops":        {documents: withDrops("100"), cause: "drop_overloads"},
	}
}

// The problem is listed if, and only if, grpc-go cannot make a call. Each case has its own fleet.
func TestStatusAgreesWithGRPC(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	port := portOf(startGreeter(t))
	cases := routeCases()
	maps.Copy(cases, clusterCases())
	// All clients start first, because each waits 15 seconds for a resource that does not exist.
	clients := map[string]*grpc.ClientConn{}
	for fleet, test := range cases {
		clients[fleet] = dialXDS(t, cmp.Or(test.target, "xds:///greeter"), test.apply(c, fleet, port))
		clients[fleet].Connect()
	}
	for fleet, test := range cases {
		t.Run(fleet, func(t *testing.T) {
			c := c.in(t)
			failure := failsEveryCall(t, clients[fleet])
			if (failure != nil) != (test.cause != "") {
				t.Fatalf("the result of the calls is %v, which contradicts the cause %q", failure, test.cause)
			}
			testkit.Eventually(t, "the client is registered", func() error { return c.accepts(fleet) })
			problem := c.grpcProblem(fleet)
			if (problem.Cause != "") != (failure != nil) || !strings.Contains(problem.Cause, test.cause) {
				t.Fatalf("the cause is %q, want %q; the result of the calls is %v", problem.Cause, test.cause, failure)
			}
			if failure != nil {
				c.ecpctl(0, "", strings.Fields(problem.Next)[1:]...)
			}
		})
	}
}

// In these cases, Python's library does the opposite of grpc-go.
func TestStatusAgreesWithPython(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	port := portOf(startPythonGreeter(t))
	for fleet, test := range map[string]targetCase{
		"empty-wildcard":    {documents: routeCases()["empty-wildcard"].documents, cause: "has no virtual host"},
		"aggregate-missing": {documents: clusterCases()["aggregate-missing"].documents},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "portable.json"), test.apply(c, fleet, port), 0o600); err != nil {
			t.Fatal(err)
		}
		caller := runGreeter(t, dir, "call", "xds:///greeter")
		want := "hello world"
		if test.cause != "" {
			want = "could not find VirtualHost"
		}
		testkit.Until(t, fleet+": the caller prints "+want, func() bool {
			output, _ := os.ReadFile(caller.LogFile())
			return strings.Contains(string(output), want)
		})
		testkit.Eventually(t, "the client is registered", func() error { return c.accepts(fleet) })
		if got := c.grpcProblem(fleet).Cause; (got == "") != (test.cause == "") || !strings.Contains(got, test.cause) {
			t.Errorf("%s: the cause is %q, want %q", fleet, got, test.cause)
		}
	}
}

// The problem follows changes of endpoints and revisions, and ends with the fleet's last client.
func TestStatusFollowsAGRPCTarget(t *testing.T) {
	t.Parallel()
	m := &mesh{cluster: startCluster(t, 1, ""), names: namesOfGreeter()["xdstp"], backend: startGreeter(t)}
	working := strings.Replace(m.names.routeTo("a", m.backend), `["*"]`, "[greeter]", 1)
	m.apply(0, m.names.withFilter(faultFilter)+working)
	m.application = dialXDS(t, m.names.target, grpcBootstrap(m.cluster, "application"))
	expect := func(cause string) {
		t.Helper()
		testkit.Until(t, "the calls match "+cause, func() bool { return (greets(m.application, "") != nil) == (cause != "") })
		testkit.Eventually(t, "the client is registered", func() error { return m.accepts("application") })
		got := m.grpcProblem("mesh").Cause
		if (got == "") != (cause == "") || !strings.Contains(got, cause) {
			t.Fatalf("the cause is %q, want %q", got, cause)
		}
	}
	expect("")

	m.apply(0, strings.Replace(grpcEndpoints("a", portOf(m.backend)), "load_balancing_weight: 1", "", 1))
	expect("load_balancing_weight")
	if out := m.ecpctl(3, "", "status"); !strings.Contains(out, "ecpctl endpoints get a") {
		t.Errorf("status lacks the next command:\n%s", out)
	}
	m.ecpctl(0, "", "endpoints", "put", "a", m.backend)
	expect("")

	m.ecpctl(0, "", "resources", "delete", "--fleet", "mesh", "cluster", "a", "--force", "--wait=false")
	expect(`cluster "a", which does not exist`)

	if err := m.application.Close(); err != nil {
		t.Fatal(err)
	}
	testkit.Until(t, "the problem has ended", func() bool { return m.grpcProblem("mesh").Cause == "" })
}

// failsEveryCall returns the error of the last of many calls, or nil once one succeeds. The chance that all
// of them miss the working half of a split is negligible.
func failsEveryCall(t *testing.T, conn *grpc.ClientConn) (err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	for range 100 {
		_, err = healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
		if err == nil {
			return nil
		}
		if status.Code(err) == codes.DeadlineExceeded {
			t.Fatalf("a call has no result: %v", err)
		}
	}
	return err
}

// accepts returns nil if a proxy is connected and rejects nothing.
func (c *cluster) accepts(id string) error {
	var proxy wire.Proxy
	if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/"+id, &proxy); err != nil {
		return err
	}
	if proxy.Sync == wire.SyncRejected {
		c.t.Fatalf("%s: %+v", id, proxy.Problem)
	}
	if len(proxy.Streams) == 0 {
		return errors.New("it is not connected")
	}
	return nil
}

// grpcProblem returns a fleet's GRPCTargetFailing, or the zero value.
func (c *cluster) grpcProblem(fleet string) wire.StatusProblem {
	c.t.Helper()
	var all wire.Status
	if err := get(c.urls[0]+"/api/v1/status", &all); err != nil {
		c.t.Fatal(err)
	}
	for _, problem := range all.Problems {
		if problem.Code == "GRPCTargetFailing" && problem.Fleet == fleet {
			return problem
		}
	}
	return wire.StatusProblem{}
}
