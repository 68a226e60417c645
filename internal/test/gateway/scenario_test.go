package gateway

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// scenario is the whole configuration of a fleet, and the behavior that it must have.
type scenario struct {
	name string
	// kubernetes selects the semantics that store invalid documents.
	kubernetes bool
	// setup runs first. It may store secrets, and start servers with [fleet.serve].
	setup func(t *testing.T, f *fleet)
	// documents are in the notation of [parse].
	documents string
	// warnings has a part of the path or text of each expected warning. It is not checked with
	// Kubernetes semantics, where every false condition is one.
	warnings []string
	// status is in the notation of [fleet.checkStatus].
	status string
	// await are repeated until they succeed, before each of calls is sent once.
	await, calls []call
	// refused are tried, one at a time, on top of the documents.
	refused []refusal
	// newEnvoy means that the oldest supported Envoy lacks a feature that the scenario needs.
	newEnvoy bool
	// then runs last, for what a call cannot express.
	then func(t *testing.T, f *fleet)
	// thenOnOldest runs then with the oldest supported Envoy too.
	thenOnOldest bool
}

// refusal is a change that strict semantics refuse, with a part of the reason.
type refusal struct{ documents, want string }

func allScenarios() []scenario {
	return slices.Concat(
		gatewayScenarios(), gatewayTLSScenarios(), listenerSetScenarios(), matchScenarios(), filterScenarios(),
		forwardingScenarios(), grpcScenarios(), tlsScenarios(), tcpScenarios(), udpScenarios(), backendTLSScenarios(),
		grantScenarios(), serviceScenarios(), rawScenarios(), edgeScenarios(), pathScenarios(),
	)
}

func run(t *testing.T, scenarios []scenario) { runOn(t, "edge", edge, scenarios) }

func runOn(t *testing.T, fleet string, envoy *launch.Envoy, scenarios []scenario) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			f := newFleet(t, fleet, envoy)
			if s.setup != nil {
				s.setup(t, f)
			}
			changed := f.change(t, f.replacement(s))
			if !s.kubernetes {
				// The previous scenario may have had a policy for a route with the same name.
				leftover := func(w wire.FieldError) bool { return strings.Contains(w.Detail, "no longer protects") }
				checkWarnings(t, slices.DeleteFunc(changed.Warnings, leftover), s.warnings)
			}
			f.checkStatus(t, s.status)
			f.eventually(t, s.await...)
			f.check(t, s.calls...)
			for _, r := range s.refused {
				if _, got := f.dryRun(t, r.documents); !strings.Contains(got, r.want) {
					t.Errorf("%s\nrefusal %q does not mention %s", r.documents, got, r.want)
				}
			}
			if s.then != nil {
				s.then(t, f)
			}
		})
	}
}

func checkWarnings(t *testing.T, got []wire.FieldError, want []string) {
	t.Helper()
	for _, part := range want {
		i := slices.IndexFunc(got, func(w wire.FieldError) bool { return strings.Contains(w.Path+" "+w.Detail, part) })
		if i < 0 {
			t.Errorf("no warning mentions %q", part)
			continue
		}
		got = slices.Delete(got, i, i+1)
	}
	for _, w := range got {
		t.Errorf("unexpected warning: %s: %s", w.Path, w.Detail)
	}
}

// fleet is one test's use of a fleet.
type fleet struct {
	name  string
	envoy *launch.Envoy // nil if the fleet has no proxy
	// ip is a loopback address that no other test uses. Scenarios can therefore choose their ports,
	// and never reach a listener that is still draining.
	ip string
	// offset is the port offset of the fleet's Gateways.
	offset int
	// placeholders has pairs of a text in documents and its replacement.
	placeholders []string
}

func newFleet(t testing.TB, name string, envoy *launch.Envoy) *fleet {
	t.Helper()
	if _, err := api.PutFleet(t.Context(), name, wire.FleetPut{}); err != nil {
		t.Fatal(err)
	}
	unique := must(launch.FreePorts(1))[0]
	return &fleet{name: name, envoy: envoy, ip: fmt.Sprintf("127.%d.%d.1", unique>>8, unique&0xff), offset: portOffset}
}

// address returns the address of a listener's port.
func (f *fleet) address(port int) string {
	return net.JoinHostPort(f.ip, strconv.Itoa(port+f.offset))
}

// replacement returns the change that replaces the fleet's contents with a scenario.
func (f *fleet) replacement(s scenario) wire.ChangeSet {
	set := f.update(s.documents)
	set.Mode, set.Semantics, set.PrunePolicies = wire.ModeReplace, wire.SemanticsStrict, true
	if s.kubernetes {
		set.Semantics = wire.SemanticsKubernetes
	}
	return set
}

// update returns the change that adds or updates documents.
func (f *fleet) update(text string) wire.ChangeSet {
	documents, raw := parse(strings.NewReplacer(f.placeholders...).Replace(text), f.ip)
	return wire.ChangeSet{Documents: encode(documents), Upsert: raw}
}

// change submits a change and waits until the fleet's Envoy serves it.
func (f *fleet) change(t testing.TB, set wire.ChangeSet) *wire.Changed {
	t.Helper()
	set.Strategy = &wire.Strategy{Preset: "now"}
	changed, err := api.Change(t.Context(), f.name, set, client.ChangeOptions{Force: true})
	if err != nil {
		t.Fatal(err)
	}
	if f.envoy != nil {
		f.awaitRevision(t, changed.Revision)
	}
	return changed
}

// awaitRevision waits until Envoy serves a revision.
func (f *fleet) awaitRevision(t testing.TB, revision uint64) {
	t.Helper()
	testkit.Eventually(t, "Envoy serves the change", func() error {
		query := client.StatusQuery{Revision: revision, Wait: time.Second}
		status, err := api.FleetStatus(t.Context(), f.name, query)
		switch {
		case err != nil:
			return err
		case len(status.Rejections) > 0:
			t.Fatalf("Envoy rejected the change: %+v", status.Rejections)
		case !status.Converged || status.Proxies.Synced != 1:
			return fmt.Errorf("%+v", status)
		}
		return f.warm(t)
	})
}

// warm returns nil if Envoy uses all the resources that it has acknowledged.
func (f *fleet) warm(t testing.TB) error {
	stats := f.admin(t, "/stats?type=Gauges&filter=_manager")
	for _, want := range []string{"warming_clusters: 0", "total_listeners_warming: 0", "workers_started: 1"} {
		if !strings.Contains(stats, want) {
			return errors.New(stats)
		}
	}
	return nil
}

// admin returns a page of Envoy's admin interface.
func (f *fleet) admin(t testing.TB, path string) string {
	t.Helper()
	response, err := http.Get("http://" + f.envoy.Admin + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

// configured checks that Envoy's configuration contains JSON fragments, ignoring white space. It is
// for settings whose effect takes too long to observe.
func (f *fleet) configured(t *testing.T, resource string, fragments ...string) {
	t.Helper()
	dump := strings.Join(strings.Fields(f.admin(t, "/config_dump?resource="+resource)), "")
	for _, fragment := range fragments {
		if !strings.Contains(dump, strings.ReplaceAll(fragment, " ", "")) {
			t.Errorf("%s lack %s", resource, fragment)
		}
	}
}

// generated returns the fleet's Envoy resources of a type, or all of them, by type and name.
func (f *fleet) generated(t *testing.T, shortType string) map[string]string {
	t.Helper()
	resources := map[string]string{}
	for r, err := range api.Resources(t.Context(), f.name, client.ResourceQuery{Type: shortType}) {
		if err != nil {
			t.Fatal(err)
		}
		resources[r.Type+" "+r.Name] = strings.Join(strings.Fields(string(r.Resource)), "")
	}
	return resources
}
