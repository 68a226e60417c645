package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startNodes starts real nodes that record a disconnect almost immediately. each may be nil.
func startNodes(t *testing.T, nodes int, each func(*launch.NodeOptions)) *local.Cluster {
	t.Helper()
	bin, err := local.Binaries(t.Context())
	check(t, err)
	return local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: nodes, Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) {
			if each != nil {
				each(o)
			}
			o.Args = append([]string{"--drain-time=100ms", "--proxy-grace=100ms"}, o.Args...)
		},
	})
}

func apiOf(t *testing.T, c *local.Cluster, token string) *client.Client {
	t.Helper()
	api, err := client.New(client.Options{Servers: c.URLs(), Token: token, Strong: true, RetryFor: testkit.Patience})
	check(t, err)
	t.Cleanup(api.Close)
	return api
}

// proxiesProcess is a run of "ecpbench proxies" in a process of its own, which can receive signals.
type proxiesProcess struct {
	t   *testing.T
	cmd *exec.Cmd
	log string
}

func startProxies(t *testing.T, server string, args ...string) *proxiesProcess {
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	return startLogged(t, self, append([]string{"proxies", "--server", server}, args...)...)
}

func startLogged(t *testing.T, program string, args ...string) *proxiesProcess {
	t.Helper()
	p := &proxiesProcess{t: t, log: filepath.Join(t.TempDir(), "output")}
	log, err := os.Create(p.log)
	check(t, err)
	defer log.Close()
	p.cmd = exec.CommandContext(t.Context(), program, args...)
	p.cmd.Env = append(os.Environ(), "ECP_TOKEN=", "ECP_TOKEN_FILE=", "ECP_TENANT=", "ECP_CA=")
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	check(t, p.cmd.Start())
	t.Cleanup(func() {
		_ = p.cmd.Wait() // the test's context has killed the process if it was still running
		if t.Failed() {
			t.Logf("output of %v:\n%s", args, p.output())
		}
	})
	return p
}

func (p *proxiesProcess) output() string {
	raw, err := os.ReadFile(p.log)
	check(p.t, err)
	return string(raw)
}

func (p *proxiesProcess) await(text string) {
	p.t.Helper()
	testkit.Until(p.t, "the output "+text, func() bool { return strings.Contains(p.output(), text) })
}

// fleet returns the name of the fleet that the process has created.
func (p *proxiesProcess) fleet() string {
	p.t.Helper()
	p.await("Created fleet")
	return regexp.MustCompile(`simulated-[0-9a-f]+`).FindString(p.output())
}

func (p *proxiesProcess) signal(s syscall.Signal) { check(p.t, p.cmd.Process.Signal(s)) }

// wantExit waits until the process exits, and checks its exit code and output.
func (p *proxiesProcess) wantExit(code int, texts ...string) {
	p.t.Helper()
	_ = p.cmd.Wait() // the exit code is checked below
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		p.t.Fatalf("exit code %d, want %d", got, code)
	}
	for _, text := range texts {
		if !strings.Contains(p.output(), text) {
			p.t.Errorf("the output lacks %q", text)
		}
	}
}

// awaitCounts waits until a fleet's status has the given counts, and the proxy records agree. The
// status counts open streams, which the nodes record only in their next batch.
func awaitCounts(t *testing.T, api *client.Client, fleet string, want wire.ProxyCounts) {
	t.Helper()
	testkit.Eventually(t, "the proxies of "+fleet, func() error {
		status, err := api.FleetStatus(t.Context(), fleet, client.StatusQuery{})
		if err != nil {
			return err
		}
		if status.Proxies != want {
			return fmt.Errorf("counts %+v, want %+v", status.Proxies, want)
		}
		f, err := api.GetFleet(t.Context(), fleet)
		if err == nil && f.Connected != want.Connected {
			err = fmt.Errorf("%d records are connected, want %d", f.Connected, want.Connected)
		}
		return err
	})
}

// wantContents checks the names of the tenant's fleets and the number of its proxy records.
func wantContents(t *testing.T, api *client.Client, records int, fleets ...string) {
	t.Helper()
	var names []string
	for fleet, err := range api.Fleets(t.Context()) {
		check(t, err)
		names = append(names, fleet.Name)
	}
	proxies, err := client.Collect(api.Proxies(t.Context(), client.ProxyQuery{}))
	check(t, err)
	slices.Sort(fleets)
	if !slices.Equal(names, fleets) || len(proxies) != records {
		t.Errorf("fleets %v with %d proxy records, want %v with %d", names, len(proxies), fleets, records)
	}
}

// changeFleet changes a simulated fleet's cluster, and returns the new revision. It first waits for
// the current rollout: until a revision has reached the fleet, a change ignores its strategy.
func changeFleet(t *testing.T, api *client.Client, fleet string, strategy *wire.Strategy) uint64 {
	t.Helper()
	testkit.Until(t, "the last step of the current rollout", func() bool {
		r, err := api.GetRollout(t.Context(), fleet)
		return err == nil && !r.Spread.IsZero()
	})
	set := wire.ChangeSet{Strategy: strategy}
	set.Upsert = append(set.Upsert, bytes.Replace([]byte(sampleCluster), []byte(`"1s"`), []byte(`"2s"`), 1))
	done, err := api.Change(t.Context(), fleet, set, client.ChangeOptions{})
	check(t, err)
	return done.Revision
}

func TestProxiesFollowTheCluster(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, nil)
	api := apiOf(t, c, "")
	p := startProxies(t, strings.Join(c.URLs(), ","), "--proxies", "60")
	fleet := p.fleet()
	awaitCounts(t, api, fleet, wire.ProxyCounts{Connected: 60, Synced: 60})

	zones, builds, nodes := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for proxy, err := range api.Proxies(t.Context(), client.ProxyQuery{Fleet: fleet}) {
		check(t, err)
		zones[proxy.Locality.Zone] = true
		builds[proxy.Build] = true
		nodes[proxy.Streams[0].Node] = true
	}
	if len(zones) != 3 || len(builds) != 2 || len(nodes) != 3 {
		t.Errorf("zones %v, builds %v and nodes %v", zones, builds, nodes)
	}

	// The proxies move to the other nodes, and the clean-up works without this one.
	check(t, c.Nodes[0].Stop(t.Context()))
	staged := &wire.Strategy{Steps: []wire.StrategyStep{{Proxies: 1, Bake: "10ms"}, {Percent: 100}}, Bake: "10ms"}
	revision := changeFleet(t, api, fleet, staged)
	testkit.Until(t, "the end of the rollout", func() bool {
		f, err := api.GetFleet(t.Context(), fleet)
		return err == nil && f.Stable == revision
	})
	awaitCounts(t, api, fleet, wire.ProxyCounts{Connected: 60, Synced: 60})
	p.await("60 of 60 proxies connected")

	p.signal(syscall.SIGINT)
	p.wantExit(exitDone, "ecpctl proxies --fleet "+fleet, "Deleted fleet "+fleet)
	wantContents(t, api, 0)
}

func TestProxiesRejectOrStaySilent(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, nil)
	api := apiOf(t, c, "")
	fleet := startProxies(t, c.URLs()[0], "--proxies", "10", "--rejecting", "3", "--silent", "2").fleet()
	awaitCounts(t, api, fleet, wire.ProxyCounts{Connected: 10, Synced: 10})
	revision := changeFleet(t, api, fleet, nil)
	testkit.Eventually(t, "the pause of the rollout", func() error {
		f, err := api.GetFleet(t.Context(), fleet)
		if err == nil && f.Revision != revision {
			t.Fatalf("the change was rolled back, so its rejections are no longer visible: %+v", f)
		}
		if err == nil && f.State != wire.RolloutPaused {
			err = fmt.Errorf("the fleet is %s", f.State)
		}
		return err
	})
	awaitCounts(t, api, fleet, wire.ProxyCounts{Connected: 10, Synced: 5, Rejected: 3, Pending: 2})

	back := wire.Rollback{To: 1, Strategy: &wire.Strategy{Preset: atOnce}}
	_, err := api.Rollback(t.Context(), fleet, back, client.ChangeOptions{})
	check(t, err)
	awaitCounts(t, api, fleet, wire.ProxyCounts{Connected: 10, Synced: 10})
}

func TestProxiesDeleteOnlyTheirOwn(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, nil)
	api := apiOf(t, c, "")
	server := c.URLs()[0]
	const users = "simulated-0123abcd"
	_, err := api.PutFleet(t.Context(), users, wire.FleetPut{})
	check(t, err)
	first := startProxies(t, server, "--proxies", "5")
	second := startProxies(t, server, "--proxies", "7")
	awaitCounts(t, api, first.fleet(), wire.ProxyCounts{Connected: 5, Synced: 5})
	awaitCounts(t, api, second.fleet(), wire.ProxyCounts{Connected: 7, Synced: 7})

	first.signal(syscall.SIGTERM)
	first.wantExit(exitDone)
	startProxies(t, server, "--clean-up", users).wantExit(exitFailed, "was not created by ecpbench")
	wantContents(t, api, 7, users, second.fleet())

	second.signal(syscall.SIGKILL)
	startProxies(t, server, "--clean-up", second.fleet()).wantExit(exitDone, "7 proxy records")
	wantContents(t, api, 0, users)

	taken := &simulatedFleet{api: api, name: users}
	if err := taken.create(t.Context(), nil); err == nil || taken.mayExist {
		t.Errorf("creating a fleet whose name is taken: %v", err)
	}
}

func TestProxiesKeepAFleetWithAnotherProxy(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, nil)
	api := apiOf(t, c, "")
	p := startProxies(t, c.URLs()[0], "--proxies", "2")
	other, err := newSimulatedProxies(&simulationOptions{proxies: 1}, newSimulatedFleet(api), c.XDS())
	check(t, err)
	other.all[0].identity = delta.node("real-envoy", p.fleet())
	other.connect(t.Context(), other.all, 1)
	t.Cleanup(other.running.Wait)
	awaitCounts(t, api, p.fleet(), wire.ProxyCounts{Connected: 3, Synced: 3})

	p.signal(syscall.SIGTERM)
	p.wantExit(exitFailed, string(wire.CodeFleetHasProxies), "--clean-up "+p.fleet())
	wantContents(t, api, 1, p.fleet())
}

func TestProxiesSayWhatIsLeft(t *testing.T) {
	t.Parallel()
	// The records stay connected, so the clean-up cannot finish.
	c := startNodes(t, 1, func(o *launch.NodeOptions) { o.Args = []string{"--proxy-grace=10m"} })
	p := startProxies(t, c.URLs()[0], "--proxies", "2")
	awaitCounts(t, apiOf(t, c, ""), p.fleet(), wire.ProxyCounts{Connected: 2, Synced: 2})
	// A signal that immediately follows the first one counts as a duplicate.
	testkit.Until(t, "the interruption of the clean-up", func() bool {
		p.signal(syscall.SIGINT)
		return strings.Contains(p.output(), "may remain")
	})
	p.wantExit(exitFailed, "interrupted", "ecpbench proxies --clean-up "+p.fleet()+" --server "+c.URLs()[0])
}

func TestProxiesWithTokenAndTLS(t *testing.T) {
	t.Parallel()
	authorities := t.TempDir()
	check(t, pki.Init(authorities, pki.DefaultTrustDomain))
	secret := "JWT_SECRET=" + strings.Repeat("0123456789abcdef", 4)
	c := startNodes(t, 1, func(o *launch.NodeOptions) {
		check(t, configureNode(o, authorities, nil))
		o.Env = append(o.Env, secret)
	})
	create := exec.CommandContext(t.Context(), filepath.Join(filepath.Dir(c.Options[0].Bin), "ecpctl"),
		"token", "create", "--subject", "test", "--role", "admin", "--all-tenants")
	create.Env = []string{secret, "HOME=" + t.TempDir()}
	output, err := create.Output()
	check(t, err)
	token := strings.TrimSpace(string(output))
	api := apiOf(t, c, token).InTenant("staging")
	_, err = api.PutTenant(t.Context(), "staging", wire.TenantPut{})
	check(t, err)
	server := c.URLs()[0]

	startProxies(t, server).wantExit(exitFailed, "unauthenticated", "--token")
	args := []string{"--token", token, "--tenant", "staging", "--proxies", "3"}
	plaintext := startProxies(t, server, args...)
	p := startProxies(t, server, append(args, "--pki-dir", authorities)...)
	awaitCounts(t, api, p.fleet(), wire.ProxyCounts{Connected: 3, Synced: 3})
	p.signal(syscall.SIGINT)
	p.wantExit(exitDone)
	plaintext.wantExit(exitFailed, "--pki-dir", "Deleted fleet")
	wantContents(t, api, 0)
	if strings.Contains(p.output(), token) {
		t.Error("the output contains the token")
	}
}

func TestProxiesExplainAFailedStart(t *testing.T) {
	t.Parallel()
	ports, err := launch.FreePorts(1)
	check(t, err)
	refusing := "http://" + launch.Loopback(ports[0])
	startProxies(t, refusing, "--proxies", "1").wantExit(exitFailed, "no cluster responds at "+refusing, "make run")
	startProxies(t, refusing, "--proxies", "2", "--rejecting", "2", "--silent", "1").wantExit(exitUsage, "--rejecting")
	startProxies(t, refusing, "--clean-up", "").wantExit(exitUsage, "--clean-up needs")
	self, err := os.Executable()
	check(t, err)
	limited := startLogged(t, "/bin/sh", "-c", `ulimit -n 200 && exec "$0" proxies --server "$1"`, self, refusing)
	limited.wantExit(exitUsage, "only 200 files", "ulimit -n")
}
