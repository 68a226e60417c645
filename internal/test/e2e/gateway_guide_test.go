//go:build full

package e2e

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	exposeGuide  = "../../../docs/sites/expose.md"
	gatewayGuide = "../../../docs/sites/gateway.md"
)

// TestPrintedCommandsOfGatewayGuide runs the code blocks of both guides, which need a new cluster, and
// checks that each command prints the lines that its guide shows.
func TestPrintedCommandsOfGatewayGuide(t *testing.T) {
	t.Parallel()
	if _, err := local.FindDebian(t.Context(), "jq", "jq"); err != nil {
		t.Fatal(err)
	}
	if !onDefaultPorts(t) {
		return
	}
	s := &site{t: t, dir: t.TempDir(), dev: runDevAt(t, 0, exec.Command(filepath.Join(bin, "envoy-control-plane")))}
	deploy, err := filepath.Abs("../../../deploy")
	err = errors.Join(err, os.Symlink(deploy, filepath.Join(s.dir, "deploy")), os.Symlink(bin, filepath.Join(s.dir, "bin")))
	if err != nil {
		t.Fatal(err)
	}
	exports := ""
	for _, step := range append(guideSteps(t, exposeGuide), guideSteps(t, gatewayGuide)...) {
		switch {
		case strings.HasPrefix(step.command, "export "):
			exports += step.command + "\n"
		case strings.Contains(step.command, "--accept-terms"): // it needs a public hostname
			s.must("bin/" + step.command + " --print")
		case strings.HasSuffix(step.command, " &"):
			s.startInBackground(strings.TrimSuffix(step.command, " &"))
		case strings.HasPrefix(step.command, "curl "):
			testkit.Eventually(t, step.command, func() error { return step.check(s.shell(step.command)) })
		default:
			out, err := s.shell(exports + step.command)
			out = withoutStaleWarnings(out)
			if err := step.check(out, err); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(out, "warning:") {
				t.Errorf("%s:\n%s", step.command, out)
			}
		}
	}

	s.wantGRPCRecipe()
	if out, err := s.shell("curl -sS --cacert server.pem https://localhost:10492/"); err == nil {
		t.Errorf("a client without a certificate got a response: %s", out)
	}
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	s.must("grep overload_manager edge-1.yaml; " + envoy + " --mode validate -c edge-1.yaml")
}

// guideStep is a command, and the part of its output that a guide shows.
type guideStep struct {
	command string
	output  []string
}

// guideSteps returns the commands in the code blocks that have no language.
func guideSteps(t *testing.T, file string) (steps []guideStep) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i, block := range strings.Split(string(text), "```") {
		if i%2 == 0 || !strings.HasPrefix(block, "\n") {
			continue
		}
		for line := range strings.SplitSeq(strings.TrimSpace(block), "\n") {
			command, prompt := strings.CutPrefix(line, "$ ")
			switch {
			case len(steps) > 0 && steps[len(steps)-1].hasOpenQuote():
				steps[len(steps)-1].command += "\n" + line
			case prompt || !strings.HasPrefix(block, "\n$ "):
				steps = append(steps, guideStep{command: command})
			default:
				steps[len(steps)-1].output = append(steps[len(steps)-1].output, line)
			}
		}
	}
	return steps
}

// hasOpenQuote reports whether the command continues on the next line, inside single quotes.
func (g guideStep) hasOpenQuote() bool {
	return strings.Count(comment.ReplaceAllString(g.command, ""), "'")%2 == 1
}

func (g guideStep) check(out string, err error) error {
	for _, line := range g.output {
		err = errors.Join(err, says(line)(out))
	}
	if err == nil && strings.Contains(out, "warning") {
		err = errors.New("unexpected warning")
	}
	if err != nil {
		return errors.Join(err, errors.New("$ "+g.command+"\n"+out))
	}
	return nil
}

// startInBackground runs a command until the test ends.
func (s *site) startInBackground(command string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "bash", "-c", "exec "+command)
	cmd.Dir = s.dir
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
}

// wantGRPCRecipe starts the server that the gRPC recipe assumes, and calls it through the Gateway.
func (s *site) wantGRPCRecipe() {
	s.t.Helper()
	listener, err := new(net.ListenConfig).Listen(s.t.Context(), "tcp", "127.0.0.1:50051")
	if err != nil {
		s.t.Fatal(err)
	}
	server := grpc.NewServer()
	healthv1.RegisterHealthServer(server, health.NewServer())
	go func() { _ = server.Serve(listener) }() // the call below notices a failure
	defer server.Stop()
	conn, err := grpc.NewClient("127.0.0.1:10091", grpc.WithAuthority("rpc.example.com"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	testkit.Eventually(s.t, "a gRPC call through the Gateway", func() error {
		_, err := healthv1.NewHealthClient(conn).Check(s.t.Context(), &healthv1.HealthCheckRequest{})
		return err
	})
}
