package overlap

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// fakeAdmin has Envoy's responses by path, and its statistics. internal/test/e2e uses real Envoys.
type fakeAdmin struct {
	pages map[string]string
	stats map[string]uint64
}

func (f fakeAdmin) Stream(_ context.Context, _, path string, read func(io.Reader) error) error {
	return read(strings.NewReader(cmp.Or(f.pages[path], "{}")))
}

func (f fakeAdmin) Stats(_ context.Context, filter string) (map[string]uint64, error) {
	stats := maps.Clone(f.stats)
	maps.DeleteFunc(stats, func(name string, _ uint64) bool { return !regexp.MustCompile(filter).MatchString(name) })
	return stats, nil
}

func TestPending(t *testing.T) {
	candidate := fakeAdmin{
		pages: map[string]string{
			"/init_dump": `{"unready_targets_dumps": [{"target_names": ["shared target Rds init ecp_agent_gate"]},
				{"target_names": ["shared target SdsApi shop"]}, {"target_names": ["shared target SdsApi shop"]}, {}]}`,
			"/listeners?format=json":                                  `{"listener_statuses": [{"name": "http"}]}`,
			"/config_dump?resource=dynamic_warming_secrets&mask=name": `{"configs": [{"name": "ordered"}, {"name": "blog"}]}`,
		},
		stats: map[string]uint64{
			listenerUpdates:                      1,
			"http.a.rds.late.init_fetch_timeout": 1, "http.a.rds.late.update_success": 1,
			"http.a.rds.lost.init_fetch_timeout": 1, "http.a.rds.lost.update_success": 0,
		},
	}
	old := Baseline{Listeners: []string{"http", "https"}, Missing: []string{"secret ordered"}}
	want := []string{"SdsApi shop", "http.a.rds.lost", "listener https", "secret blog"}
	if got, err := Pending(t.Context(), candidate, old); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	// Before the first LDS response, /init_dump has only the gate.
	if got, err := Pending(t.Context(), fakeAdmin{stats: map[string]uint64{listenerUpdates: 0}}, Baseline{}); err != nil || len(got) == 0 {
		t.Errorf("without listeners: got %q, %v", got, err)
	}
	if _, err := Pending(t.Context(), fakeAdmin{}, Baseline{}); !errors.Is(err, ErrHiddenStats) {
		t.Errorf("without statistics: got %v", err)
	}
}

func TestListenerObstacles(t *testing.T) {
	const tcp, udp = `"address": {"socket_address": {}}`, `"address": {"socket_address": {"protocol": "UDP"}}`
	for fields, want := range map[string]string{
		tcp:                                  "",
		tcp + `, "enable_reuse_port": true`:  "",
		tcp + `, "enable_reuse_port": false`: "enable_reuse_port",
		tcp + `, "enable_reuse_port": false, "bind_to_port": false`: "",
		`"internal_listener": {}`:                                   "",
		udp:                                                         "UDP",
		`"address": {"pipe": {"path": "/run/web"}}`:       "Unix socket",
		tcp + `, "additional_addresses": [{` + udp + `}]`: "UDP",
	} {
		state := `{"listener": {"name": "web", ` + fields + `}}`
		for kind, config := range map[string]string{
			"static":  state,
			"dynamic": `{"warming_state": ` + state + `}, {"error_state": {}}`,
		} {
			pages := map[string]string{"/config_dump?resource=" + kind + "_listeners": `{"configs": [` + config + `]}`}
			_, got, err := Inspect(t.Context(), fakeAdmin{pages: pages})
			if err != nil || (len(got) == 0) != (want == "") || !strings.Contains(strings.Join(got, ""), want) {
				t.Errorf("%s listener with %s: got %q, %v; want %q", kind, fields, got, err, want)
			}
		}
	}
}

func TestHostObstacles(t *testing.T) {
	const sysctl = "proc/sys/net/ipv4/tcp_migrate_req"
	for _, c := range []struct{ file, content, want string }{
		{sysctl, "1\n", ""},
		{sysctl, "0\n", "sysctl -w"},
		{sysctl, "", "Linux 5.14"},
		{"proc/meminfo", "MemAvailable: 51200 kB\n", "about 100 MiB of memory, but only 50 MiB"},
		{"proc/meminfo", "", ""},
		{"sys/fs/cgroup/system.slice/memory.max", "125829120\n", "only 20 MiB"},
	} {
		files := map[string]string{
			sysctl:             "1\n",
			"proc/7/status":    "Name:\tenvoy\nVmRSS:\t  102400 kB\n",
			"proc/meminfo":     "MemFree: 1 kB\nMemAvailable: 1000000 kB\n",
			"proc/self/cgroup": "0::/system.slice/ecp-agent.service\n",
			"sys/fs/cgroup/system.slice/ecp-agent.service/memory.max": "max\n",
			"sys/fs/cgroup/system.slice/memory.stat":                  "anon 104857600\nanon_thp 0\n",
		}
		files[c.file] = c.content
		root := fstest.MapFS{}
		for name, content := range files {
			if content != "" {
				root[name] = &fstest.MapFile{Data: []byte(content)}
			}
		}
		if got := HostObstacles(root, 7); (len(got) == 0) != (c.want == "") || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s with %q: got %q, want %q", c.file, c.content, got, c.want)
		}
	}
}
