//go:build full

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// consoleCommand is a running "ecpctl console".
type consoleCommand struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.Writer
	urls   *bufio.Scanner
	stderr string // a file
}

func startConsoleCommand(t *testing.T, args ...string) *consoleCommand {
	t.Helper()
	c := &consoleCommand{t: t, stderr: filepath.Join(t.TempDir(), "stderr")}
	c.cmd = exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), append([]string{"console", "--no-browser"}, args...)...)
	stderr, err := os.Create(c.stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	c.cmd.Stderr = stderr
	c.input, _ = c.cmd.StdinPipe()
	output, _ := c.cmd.StdoutPipe()
	c.urls = bufio.NewScanner(output)
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.cmd.Wait() })
	return c
}

func (c *consoleCommand) nextURL() string {
	c.t.Helper()
	if !c.urls.Scan() {
		said, _ := os.ReadFile(c.stderr)
		c.t.Fatalf("ecpctl console has ended: %s", said)
	}
	return c.urls.Text()
}

func (c *consoleCommand) says(text string) {
	c.t.Helper()
	testkit.Eventually(c.t, "ecpctl console says "+text, func() error {
		said, _ := os.ReadFile(c.stderr)
		return says(text)(string(said))
	})
}

// TestConsoleThroughEcpctl follows a browser from the one-time URL to a restart of the command.
func TestConsoleThroughEcpctl(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := startCluster(t, 1, "", "--jwt-secret-file", key)
	token := strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", "ann", "--role", "admin"))
	port := strconv.Itoa(freePorts(t, 1)[0])
	args := []string{"--server", "http://127.0.0.1:1," + c.nodes[0].URL(), "--token", token, "--port", port}
	command := startConsoleCommand(t, args...)
	first := command.nextURL()
	command.says("ssh -N -L " + port + ":127.0.0.1:" + port)

	// The browser starts with a file that redirects, like the one that the command writes.
	redirect := filepath.Join(t.TempDir(), "redirect.html")
	if err := os.WriteFile(redirect, fmt.Appendf(nil, `<meta http-equiv="refresh" content="0;url=%s">`, first), 0o600); err != nil {
		t.Fatal(err)
	}
	b := openConsole(t, "about:blank").emptyTab()
	b.visit("file://" + redirect)
	b.sees("ann, through ecpctl")
	b.lacks("Sign out")
	b.press("Events")
	c.ecpctl(0, "", "--token", token, "fleets", "create", "edge")
	b.sees("edge")
	b.picture("console-ecpctl")
	if held, err := b.eval("JSON.stringify([localStorage, sessionStorage, document.cookie])"); err != nil || strings.Contains(held, token) {
		t.Errorf("the browser holds %s, %v", held, err)
	}
	b.does("reload", `document.body.innerText = "", location.reload(), ""`)
	b.sees("ann, through ecpctl")
	tab := b.newTab("http://127.0.0.1:" + port + "/#/default/fleets")
	tab.sees("ann, through ecpctl", "edge")

	// Under another host name, the browser has other storage, like a second browser.
	elsewhere := strings.NewReplacer("127.0.0.1", "localhost")
	tab.visit("http://localhost:" + port)
	tab.sees("No access to the console", "press Enter")
	tab.lacks("Sign in")
	tab.accessible()
	tab.visit(elsewhere.Replace(first))
	tab.sees("has already been used")
	tab.picture("console-ecpctl-used")
	command.says("someone else has the URL")
	_, _ = io.WriteString(command.input, "\n")
	tab.does("paste the new URL", fmt.Sprintf(`location.href = %q, ""`, elsewhere.Replace(command.nextURL())))
	tab.sees("ann, through ecpctl")

	b.toFront()
	if err := command.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := command.cmd.Wait(); err != nil {
		t.Errorf("after Ctrl-C: %v", err)
	}
	b.sees("ecpctl console has stopped")
	b.picture("console-ecpctl-stopped")
	next := startConsoleCommand(t, args...).nextURL()
	b.sees("No access to the console")
	tab.visit(next)
	b.toFront()
	b.sees("ann, through ecpctl")
	c.nodes[0].Kill()
	b.sees("ecpctl console cannot use the cluster")
}
