package main

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// newRoot returns the commands, for tests that do not run them.
func newRoot() *cobra.Command {
	return rootCommand(cli.NewEnv(strings.NewReader(""), io.Discard, io.Discard))
}

// everyCommand visits all commands but cobra's own help.
func everyCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		if sub.Name() != "help" {
			everyCommand(sub, visit)
		}
	}
}

func TestEveryCommandExplainsItself(t *testing.T) {
	t.Parallel()
	n := 0
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		n++
		if cmd.Short == "" || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s has the short text %q", cmd.CommandPath(), cmd.Short)
		}
		if cmd.Annotations[cli.SameAs] == "" && !strings.Contains(cmd.Example, cmd.CommandPath()) && !strings.Contains(cmd.Example, cmd.Name()) {
			t.Errorf("%s has no example of itself", cmd.CommandPath())
		}
		if cmd.RunE == nil {
			t.Errorf("%s does nothing", cmd.CommandPath())
		}
	})
	if n < 25 {
		t.Errorf("only %d commands were seen", n)
	}
}

// TestEveryCommandHasAGroup checks that "ecpctl --help" lists each command, including help, under
// the heading of a task.
func TestEveryCommandHasAGroup(t *testing.T) {
	t.Parallel()
	help := ecpctl(t, "", "", "--help").exits(cli.ExitDone).out
	headings := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w[\w ]* Commands:)\n((?:  .+\n)+)`).FindAllStringSubmatch(help, -1) {
		for line := range strings.Lines(m[2]) {
			headings[strings.Fields(line)[0]] = m[1]
		}
	}
	root := newRoot()
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if got := headings[cmd.Name()]; cmd.GroupID == "" || got != cmd.GroupID {
			t.Errorf("%s has the group %q and is listed under %q", cmd.CommandPath(), cmd.GroupID, got)
		}
	}
}

// TestExamplesAreValid parses the command line of every example.
func TestExamplesAreValid(t *testing.T) {
	t.Parallel()
	everyCommand(newRoot(), func(cmd *cobra.Command) {
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			_, line, found := strings.Cut(line, "ecpctl ")
			if !found {
				t.Errorf("%s: the example %q runs no ecpctl", cmd.CommandPath(), line)
				continue
			}
			args := words(line)
			root := newRoot()
			target, rest, err := root.Find(args)
			if err == nil {
				err = target.ParseFlags(rest)
			}
			if err == nil {
				err = target.ValidateArgs(target.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: example %q: %v", cmd.CommandPath(), line, err)
			}
		}
	})
}

// words splits a shell's command up to the first operator.
func words(line string) []string {
	var out []string
	var word strings.Builder
	quoted := false
	for _, r := range line + " " {
		switch {
		case r == '"':
			quoted = !quoted
		case quoted || !strings.ContainsRune(" |>&)", r):
			word.WriteRune(r)
		default:
			if word.Len() > 0 {
				out = append(out, word.String())
				word.Reset()
			}
			if r != ' ' {
				return out
			}
		}
	}
	return out
}

func TestMisuseExitsWithTwo(t *testing.T) {
	t.Parallel()
	tests := map[string]string{
		"":                                                "ecpctl requires a subcommand: agents, apply, archive, audit, backup, bindings, bootstrap",
		"frobnicate":                                      `unknown command "frobnicate"`,
		"get":                                             "ecpctl get requires a subcommand: agents, bindings, certificates",
		"get things -x":                                   `unknown command "things": ecpctl get requires a subcommand: agents, bindings`,
		"apply":                                           "-f is required",
		"apply --frob":                                    "unknown flag: --frob",
		"apply -f - --wait 30s":                           "use --wait=30s",
		"apply -f - x":                                    `ecpctl apply takes no arguments; got "x"`,
		"apply -f - --dry-run --wait":                     "either --dry-run or --wait",
		"apply -f - --wait=-1s":                           "must not be negative",
		"apply -f - --wait=soon":                          `"verdict", "healthy" or a duration such as 30s`,
		"get fleets -o xml":                               "--output must be table, json or yaml",
		"get fleets a b":                                  `takes at most 1 argument; got "a b"`,
		"get revisions --fleet e x":                       `"x" is not a revision`,
		"--timeout 0s get fleets":                         "--timeout must be positive",
		"--server ftp://x get fleets":                     "the scheme must be http or https",
		"rollback --fleet edge":                           "--to is required",
		"rollback --to 3 --fleet=":                        "--fleet is required",
		"rollout abort --fleet=":                          "--fleet is required",
		"rollout undo --fleet=":                           "--fleet is required",
		"diff --fleet edge one":                           `"one" is not a revision`,
		"diff --fleet edge -f - 1":                        "either files or revisions",
		"history --since someday":                         "--since must be a time",
		"history --limit -1":                              "--limit must not be negative",
		"proxies --status gone":                           "disconnected or rejected",
		"proxies p --fleet edge":                          "either a proxy ID or",
		"endpoints put web":                               "-f",
		"endpoints put web host:80":                       "is not an IP:port address",
		"endpoints put web 1.2.3.4:0":                     "port must be between 1 and 65535",
		"endpoints put -f x web":                          "either files or a service",
		"cluster drain x --within -1s":                    "must not be negative",
		"cluster read-only perhaps":                       `takes no arguments; got "perhaps"`,
		"secrets put x":                                   "--cert and --key",
		"secrets put -f x y":                              "either -f or a name",
		"create tenant a --label x":                       "must have the form NAME=VALUE",
		"delete resource cluster x --fleet=":              "--fleet is required",
		"bootstrap p":                                     "--fleet is required",
		"bootstrap --fleet edge":                          "too few arguments for ecpctl bootstrap\nUsage: ecpctl bootstrap PROXY --fleet FLEET",
		"bootstrap p --fleet f --xds h":                   "xDS address",
		"bootstrap p --fleet f --metrics-interval 1ms":    "--metrics-interval",
		"bootstrap p --fleet f --grpc --xds h":            "xDS address",
		"bootstrap p --fleet f --grpc --sotw":             "either --grpc or --sotw",
		"token create --role admin":                       "--subject is required",
		"token create --subject a":                        "--role must be viewer, operator or admin",
		"token create --subject a --role admin --ttl -1s": "--ttl",
		"--tenant x token create --subject a --role viewer --all-tenants": "either --tenant or --all-tenants",
		"completion tcsh": `invalid argument "tcsh"`,
	}
	for line, want := range tests {
		t.Run(line, func(t *testing.T) {
			ecpctl(t, "", "", strings.Fields(line)...).exits(cli.ExitUsage).complains("ecpctl: ", want)
		})
	}
}

func TestHelpIsNoMistake(t *testing.T) {
	t.Parallel()
	ecpctl(t, "", "", "--help").exits(cli.ExitDone).prints("Exit codes: 0 success", "ECP_TOKEN")
	ecpctl(t, "", "", "apply", "--help").exits(cli.ExitDone).prints("Examples:", "--wait TIME[=verdict]")
	ecpctl(t, "", "", "completion", "bash").exits(cli.ExitDone).prints("__start_ecpctl")
	ecpctl(t, "", "", "version", "--client").exits(cli.ExitDone).prints("ecpctl")
}

func TestSecretsInTheEnvironmentStayOutOfTheHelp(t *testing.T) {
	t.Setenv("ECP_TOKEN", "very-secret")
	if r := ecpctl(t, "", "", "--help"); strings.Contains(r.out, "very-secret") {
		t.Error("the help shows the token")
	}
}

func TestEnvironmentAndFlags(t *testing.T) {
	s := newCanned(t)
	var auth string
	list := func(w http.ResponseWriter, r *http.Request, _ []byte) {
		auth = r.Header.Get("Authorization")
		reply(w, 200, wire.List[wire.Fleet]{Items: []wire.Fleet{{Name: "edge", Revision: 3}}})
	}
	s.onFunc("GET /tenants/acme/fleets", list)
	s.onFunc("GET /tenants/other/fleets", list)
	t.Setenv("ECP_SERVER", s.url)
	t.Setenv("ECP_TENANT", "acme")
	t.Setenv("ECP_TOKEN", "one")
	ecpctl(t, "", "", "get", "fleets").exits(cli.ExitDone).prints("edge")
	if auth != "Bearer one" {
		t.Errorf("Authorization is %q", auth)
	}
	ecpctl(t, "", "", "get", "fleets", "--tenant", "other", "--token", "two").exits(cli.ExitDone)
	if auth != "Bearer two" || !strings.HasSuffix(s.order(), "GET /tenants/other/fleets") {
		t.Errorf("Authorization is %q after\n%s", auth, s.order())
	}
	ecpctl(t, "", "", "get", "fleets", "--server", deadServer(t)).exits(cli.ExitFailed).
		complains("connection refused", "--server or ECP_SERVER")
}

func TestRefusalsAreToldInFull(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("GET /tenants/default/fleets/edge", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeInvalid, wire.FieldError{Path: "a.b", Detail: "first"}, wire.FieldError{Path: "c", Detail: "second"})
	})
	ecpctl(t, s.url, "", "get", "fleets", "edge").exits(cli.ExitFailed).
		complains("ecpctl: invalid_argument: the body has a mistake", "\n  a.b: first\n", "\n  c: second\n")
	s.onFunc("GET /tenants", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeUnauthenticated) })
	ecpctl(t, s.url, "", "get", "tenants").exits(cli.ExitFailed).complains("unauthenticated: ", "ECP_TOKEN")
	s.onFunc("GET /cluster", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeInternal) })
	ecpctl(t, s.url, "", "cluster").exits(cli.ExitFailed).complains("internal: ", "request id: r1")
	s.onFunc("DELETE /tenants/x", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeInternal) })
	ecpctl(t, s.url, "", "delete", "tenant", "x").exits(cli.ExitFailed).
		complains("it is not known whether the write was applied: internal", "before you retry")
}

func TestAnInterruptEndsIt(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	ctx, cancel := context.WithCancel(t.Context())
	s.onFunc("GET /cluster", func(_ http.ResponseWriter, r *http.Request, _ []byte) {
		cancel()
		<-r.Context().Done()
	})
	var stderr strings.Builder
	code := run(ctx, []string{"--server", s.url, "cluster"}, strings.NewReader(""), io.Discard, &stderr)
	if code != cli.ExitFailed || !strings.Contains(stderr.String(), "interrupted") {
		t.Errorf("exit code %d, %s", code, stderr.String())
	}
}

func TestClusterTellsOfTheArchive(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /cluster", 200, wire.Cluster{
		ID: "c1", Archive: wire.ArchiveStatus{State: "down", LastSeq: 9, ArchivedSeq: 7, OutboxBytes: 100, Reason: "no route"},
	})
	ecpctl(t, s.url, "", "cluster", "list").exits(cli.ExitDone).
		prints("cluster c1, leader unknown", "archive down, 7 of 9 events, 100 bytes waiting: no route")
}

func TestClusterSaysWhenBackupsAreOff(t *testing.T) {
	t.Parallel()
	// A leader that does not respond has no level, and reports no backups either.
	for level, off := range map[uint32]bool{13: true, 0: false} {
		s := newCanned(t)
		s.on("GET /cluster", 200, wire.Cluster{Leader: "cp-0", Nodes: []wire.Node{{ID: "cp-0", Leader: true, SupportedLevel: level}}})
		if out := ecpctl(t, s.url, "", "cluster").exits(cli.ExitDone).out; strings.Contains(out, "backups off") != off {
			t.Errorf("with level %d, the output is\n%s", level, out)
		}
	}
}

func TestListsWarnOfMissingNodes(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/proxies", 200, map[string]any{
		"items": []wire.Proxy{{ID: "edge-1"}}, "missing": []wire.MissingNode{{Node: "n2", Reason: "it does not answer"}},
	})
	r := ecpctl(t, s.url, "", "proxies").exits(cli.ExitDone).prints("edge-1")
	if !strings.Contains(r.stderr, "warning: node n2 does not report its proxies") {
		t.Errorf("standard error is %q", r.stderr)
	}
}

func TestTextFromElsewhereCannotDriveTheTerminal(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/proxies", 200, wire.List[wire.Proxy]{Items: []wire.Proxy{
		{ID: "a\x1b[2J\tb\nc\u202e", Status: "connected"},
	}})
	r := ecpctl(t, s.url, "", "proxies").exits(cli.ExitDone).prints("a\uFFFD[2J b c\uFFFD")
	if strings.ContainsAny(r.out, "\x1b\u202e") || strings.Count(r.out, "\n") != 2 {
		t.Errorf("output is %q", r.out)
	}
}
