package rotation

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDirectory returns key files as people save them.
func newDirectory(t testing.TB) string {
	dir := t.TempDir()
	check(t, pki.Init(dir, pki.DefaultTrustDomain))
	key := strings.Repeat("A", 43) + "="
	for name, text := range map[string]string{"jwt-secret": "#" + key, "gossip-key": "# ours\r\n" + key + "\r\n", "secrets-key": "\n" + key} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func open(t testing.TB, dir string) (*Directory, *pki.CAs) {
	t.Helper()
	d, err := Open(dir)
	check(t, err)
	cas, err := pki.OpenDirectory(dir, pki.DefaultTrustDomain)
	check(t, err)
	_, err = keyring.Parse(d.files["secrets-key"])
	check(t, err)
	return d, cas.Current()
}

func newFile(t testing.TB, dir string) (*File, []byte) {
	_, cas := open(t, dir)
	raw, err := New("c1", cas)
	check(t, err)
	f, err := Read(bytes.NewReader(raw))
	check(t, err)
	return f, raw
}

// TestCrashAfterEveryWrite repeats each step until it is complete, with one write per attempt.
func TestCrashAfterEveryWrite(t *testing.T) {
	t.Parallel()
	dir := newDirectory(t)
	check(t, os.Chmod(filepath.Join(dir, "gossip-key"), 0o640))
	for rotation := 1; rotation <= 2; rotation++ {
		f, _ := newFile(t, dir)
		before, _ := open(t, dir)
		for step := Trust; step <= Retire; step++ {
			planned, err := f.changes(before, step)
			check(t, err)
			for written := 0; ; written++ {
				d, cas := open(t, dir) // a node could start
				if hasNew := f.stepIn(d, kinds[0]) == Trust; Trusting(cas) != hasNew || written == 1 && step == Trust && !hasNew {
					t.Fatalf("%s, after %d writes: invitations are refused: %t", step, written, Trusting(cas))
				}
				if f.Step(d) == step {
					break
				}
				if f.Step(d) != step-1 || written > len(planned) {
					t.Fatalf("%s, after %d writes: the files are at %s", step, written, f.Step(d))
				}
				changes, err := f.changes(d, step)
				check(t, err)
				if saved, _ := os.ReadFile(filepath.Join(dir, changes[0].name)); string(saved) == changes[0].content {
					changes = changes[1:] // the previous attempt has saved the old key
				}
				check(t, d.write(changes[0]))
			}
		}
		after, _ := open(t, dir)
		retired, _ := open(t, filepath.Join(dir, RetiredDir))
		for _, k := range kinds {
			if got := string(after.files[k.file]); got != f.Files[k.file] {
				t.Errorf("%s has more than the new key", k.file)
			}
			if got := k.entries(retired.files[k.file]); len(got) != rotation || got[0] != k.entries(before.files[k.file])[0] {
				t.Errorf("after rotation %d, retired/%s has %d keys, or lacks the last one", rotation, k.file, len(got))
			}
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "gossip-key")); err != nil || info.Mode() != 0o640 {
		t.Errorf("the mode has changed: %v, %v", info, err)
	}
}

func TestRead(t *testing.T) {
	t.Parallel()
	dir := newDirectory(t)
	f, raw := newFile(t, dir)
	other, _ := newFile(t, dir)
	text, line := string(raw), func(s string) string { return strings.ReplaceAll(s, "\n", `\n`) }
	for input, want := range map[string]string{
		"\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"): "",
		" \n":              "empty",
		"\xff\xfe{\x00":    "UTF-16",
		text[:len(text)/2]: "not the complete output",
		strings.Replace(text, line(f.Files["nodes.key"]), line(other.Files["nodes.key"]), 1): "node_ca is corrupt",
		strings.Replace(text, f.Files["gossip-key"][:8], "", 1):                              "gossip_key is corrupt",
	} {
		if _, err := Read(strings.NewReader(input)); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	_, raw := newFile(f, newDirectory(f))
	f.Add(raw)
	f.Fuzz(func(t *testing.T, raw []byte) {
		file, err := Read(bytes.NewReader(raw))
		if err != nil {
			return
		}
		rotated := &Directory{files: map[string][]byte{}}
		for name, text := range file.Files {
			rotated.files[name] = []byte(text)
		}
		if step := file.Step(rotated); step != Retire {
			t.Errorf("a directory with only these keys is at %s", step)
		}
	})
}

// answerOf returns the answer of a node that has started with a directory.
func answerOf(t *testing.T, node, dir string) *fsmpb.Answer {
	d, cas := open(t, dir)
	ring, _ := keyring.Parse(d.files["secrets-key"])
	a, n := &fsmpb.KeysAnswer{SecretsKeys: ring.IDs(), UptimeMs: 60_000}, Node{CAs: cas, NodeCA: cas.Nodes.Certificate()}
	for _, k := range kinds[2:4] {
		for i, e := range k.entries(d.files[k.file]) {
			a.Keys = append(a.Keys, &fsmpb.LoadedKey{Kind: k.name, Id: e.id, Signs: i == 0})
		}
	}
	n.Describe(a)
	return &fsmpb.Answer{Node: node, Answer: &fsmpb.Answer_Keys{Keys: a}}
}

// atEachStep returns a copy of a directory for each step of a rotation.
func atEachStep(t *testing.T, f *File, dir string) []string {
	dirs := []string{dir}
	for step := Trust; step <= Retire; step++ {
		next := t.TempDir()
		check(t, os.CopyFS(next, os.DirFS(dirs[step-1])))
		d, _ := open(t, next)
		check(t, f.Take(d, step))
		dirs = append(dirs, next)
	}
	return dirs
}

func TestPlan(t *testing.T) {
	t.Parallel()
	base := newDirectory(t)
	f, _ := newFile(t, base)
	dirs := atEachStep(t, f, base)
	later, _ := newFile(t, dirs[Trust])
	foreign := *f
	foreign.Cluster = "c2"
	need := func(kind string) func(*wire.Cluster, *wire.ClusterKeys) {
		return func(_ *wire.Cluster, s *wire.ClusterKeys) {
			s.Keys[slices.IndexFunc(s.Keys, func(k wire.ClusterKey) bool { return k.Kind == kind && k.ID != f.ids[kind] })].NeededBy = []string{"x"}
		}
	}
	for name, c := range map[string]struct {
		file                  *File
		files, running, other Step
		force                 bool
		change                func(*wire.Cluster, *wire.ClusterKeys)
		want                  string
	}{
		"start":         {want: "{none none [] [] []}"},
		"not restarted": {files: Sign, running: Trust, other: Sign, want: "{Sign Trust [] [] []}"},
		"ahead":         {files: Trust, running: Trust, want: "{Trust Trust [b] [] []}"},
		"unhealthy": {
			change: func(c *wire.Cluster, _ *wire.ClusterKeys) { c.Nodes[1].Healthy = false }, want: "[node b is not healthy",
		},
		"unreachable": {
			force: true, want: "ecpctl cluster remove b",
			change: func(_ *wire.Cluster, s *wire.ClusterKeys) { s.Missing = []wire.MissingNode{{Node: "b"}} },
		},
		"agent before Sign":     {files: Trust, running: Trust, other: Trust, change: need(wire.KeyNodeCA), want: "[] [] [x]}"},
		"agent during Sign":     {files: Trust, running: Trust, other: Sign, change: need(wire.KeyNodeCA), want: "[] [] []}"},
		"agent before Retire":   {files: Sign, running: Sign, other: Sign, change: need(wire.KeyProxyCA), want: "[] [] [x]}"},
		"secret before Sign":    {files: Trust, running: Trust, other: Trust, change: need(wire.KeySecrets), want: "[] [] []}"},
		"secret during Retire":  {files: Sign, running: Sign, other: Retire, force: true, change: need(wire.KeySecrets), want: "needed by x] []}"},
		"another cluster":       {file: &foreign, want: "created for cluster c2"},
		"another rotation":      {file: later, other: Trust, want: "add --force"},
		"replace that rotation": {file: later, other: Trust, force: true, want: "{none none [] [] []}"},
	} {
		file := cmp.Or(c.file, f)
		members := &wire.Cluster{ID: "c1", Nodes: []wire.Node{{ID: "a", Healthy: true}, {ID: "b", Healthy: true}}}
		status := Status(fsm.New(), []*fsmpb.Answer{answerOf(t, "a", dirs[c.running]), answerOf(t, "b", dirs[c.other])}, nil)
		if c.change != nil {
			c.change(members, status)
		}
		d, _ := open(t, dirs[c.files])
		p, err := file.Plan("a", d, members, status, c.force)
		got := fmt.Sprintf("{%v %v %v %v %v} %v", p.Files, p.Running, p.Behind, p.Blockers, p.Clients, err)
		if !strings.Contains(got, c.want) || err != nil && c.file == nil {
			t.Errorf("%s: got %s, want %q", name, got, c.want)
		}
	}

	// The file of an earlier rotation would bring retired keys back.
	d, _ := open(t, atEachStep(t, later, dirs[Retire])[Retire])
	if _, err := f.Plan("a", d, &wire.Cluster{ID: "c1"}, &wire.ClusterKeys{}, true); !strings.Contains(fmt.Sprint(err), "not older") {
		t.Errorf("an old file: %v", err)
	}
}

func TestAgentNeedsOldCA(t *testing.T) {
	t.Parallel()
	base := newDirectory(t)
	f, _ := newFile(t, base)
	dirs := atEachStep(t, f, base)
	st := stateWithAgent(t)
	confirmed := &fsmpb.AgentKeys{Enrolment: "e1", AgeMs: 5000, Confirmed: true}
	for name, c := range map[string]struct {
		step            Step
		onA, onB        *fsmpb.AgentKeys
		uptimeB         int64
		nodeCA, proxyCA string
	}{
		"silent":              {Trust, nil, nil, 9000, "has not synced", "has not synced"},
		"one sync":            {Trust, &fsmpb.AgentKeys{Enrolment: "e1"}, nil, 9000, "not confirmed", "not confirmed"},
		"trusts":              {Trust, confirmed, nil, 9000, "", "not confirmed"},
		"renewed":             {Sign, confirmed, nil, 9000, "", ""},
		"b forgot a sync":     {Sign, confirmed, nil, 4000, "has not synced", "has not synced"},
		"later sync with b":   {Sign, confirmed, &fsmpb.AgentKeys{Enrolment: "e1", Confirmed: true}, 9000, "", "not confirmed"},
		"cannot save the CAs": {Sign, &fsmpb.AgentKeys{Enrolment: "e1", Confirmed: true, Problem: "disk full"}, nil, 9000, "disk full", "disk full"},
	} {
		answers := []*fsmpb.Answer{answerOf(t, "a", dirs[c.step]), answerOf(t, "b", dirs[Trust])}
		answers[1].GetKeys().UptimeMs = c.uptimeB
		for i, sync := range []*fsmpb.AgentKeys{c.onA, c.onB} {
			if sync != nil {
				answers[i].GetKeys().Agents = []*fsmpb.AgentKeys{sync}
			}
		}
		for _, k := range Status(st, answers, nil).Keys {
			want := map[string]string{wire.KeyNodeCA: c.nodeCA, wire.KeyProxyCA: c.proxyCA}[k.Kind]
			if k.ID == f.ids[k.Kind] {
				want = ""
			}
			if got := strings.Join(k.NeededBy, ";"); (got == "") != (want == "") || !strings.Contains(got, want) {
				t.Errorf("%s: a %s is needed by %q, want %q", name, k.Kind, got, want)
			}
		}
	}
}

func stateWithAgent(t *testing.T) *fsm.State {
	hash := make([]byte, 32)
	st, results, _ := fsm.New().Apply(1, &fsmpb.Entry{Stamp: 1, Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}},
		{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
			Tenant: "default", Fleet: "edge", Name: "t", Hash: hash, TtlMs: 1, Uses: 1, CreateFleet: true,
		}}},
		{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash, Id: "edge-1", KeyHash: hash, Enrolment: "e1"}}},
	}})
	check(t, fsm.ResultError(results[2]))
	return st
}

func TestEvictedProxyCausesOnlyAWarning(t *testing.T) {
	t.Parallel()
	connected := func(id string, certificate *fsmpb.Certificate) *fsmpb.ProxyReport {
		about := &fsmpb.ProxyReport_Connected{Fleet: "edge", Credential: certificate}
		return &fsmpb.ProxyReport{Tenant: "default", Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: about}}
	}
	reports := []*fsmpb.ProxyReport{
		connected("old", &fsmpb.Certificate{Fingerprint: "f"}),
		{Tenant: "default", Id: "old", Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}},
		connected("new", nil),
	}
	st, _, _ := stateWithAgent(t).Apply(2, &fsmpb.Entry{Stamp: 2, Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Bytes: 8}}},
		{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: "a", Reports: reports}}},
	}})
	base := newDirectory(t)
	f, _ := newFile(t, base)
	members := &wire.Cluster{ID: "c1", Nodes: []wire.Node{{ID: "a", Healthy: true}}}
	for _, dir := range atEachStep(t, f, base)[:Retire] {
		d, _ := open(t, dir)
		p, err := f.Plan("a", d, members, Status(st, []*fsmpb.Answer{answerOf(t, "a", dir)}, nil), false)
		check(t, err)
		if !strings.Contains(fmt.Sprint(p.Warnings), "evicted") || strings.Contains(fmt.Sprint(p.Blockers, p.Clients), "evicted") {
			t.Errorf("the plan is %+v", p)
		}
	}
}
