package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
)

// installation is the directory of node cp-0, and a server at its address.
type installation struct {
	t       *testing.T
	machine cli.Machine
	server  *httptest.Server
	// tokens counts the requests with credentials.
	tokens atomic.Int64
}

// install starts a server with the certificate that issue returns for the node's directory.
func install(t *testing.T, issue func(dir string) *pki.Pair) *installation {
	t.Helper()
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("SUDO_USER", "ann")
	for _, assignment := range os.Environ() {
		if name, _, _ := strings.Cut(assignment, "="); strings.HasPrefix(name, "ECP_") {
			t.Setenv(name, "") // restores it afterwards
			_ = os.Unsetenv(name)
		}
	}
	i := &installation{t: t, machine: cli.Machine{NodeDir: t.TempDir(), DefaultServer: deadServer(t)}}
	if err := pki.Init(i.machine.NodeDir, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	pair := issue(i.machine.NodeDir)
	certificate, err := tls.X509KeyPair(pair.Certificate, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	i.server = httptest.NewUnstartedServer(http.HandlerFunc(i.serve))
	i.server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	i.server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	i.server.StartTLS()
	t.Cleanup(i.server.Close)
	i.write("served.crt", string(pair.Key)+string(pair.Certificate))
	i.write("jwt-secret", "current\nprevious\n")
	i.write("config.yaml", localnode.Marker+"\nnode-id: cp-0\nhttp-port: 1\njwt-secret-file: "+i.path("jwt-secret")+"\n")
	i.setEnvironment("")
	return i
}

func (i *installation) path(name string) string { return filepath.Join(i.machine.NodeDir, name) }

func (i *installation) write(name, text string) {
	if err := os.WriteFile(i.path(name), []byte(text), 0o600); err != nil {
		i.t.Fatal(err)
	}
}

func (i *installation) setEnvironment(more string) {
	i.write("node.env", "SERVER_PORT="+strings.TrimPrefix(i.server.URL, "https://127.0.0.1:")+"\nJWT_AUDIENCE='api'\n"+more)
}

func (i *installation) serve(w http.ResponseWriter, r *http.Request) {
	text, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if found {
		i.tokens.Add(1)
	}
	token, err := jwt.Parse(text, func(*jwt.Token) (any, error) { return []byte("current"), nil }, jwt.WithAudience("api"))
	if err != nil {
		http.Error(w, `{"code": "unauthenticated"}`, http.StatusUnauthorized)
		return
	}
	subject, _ := token.Claims.GetSubject()
	_, _ = fmt.Fprintf(w, `{"subject": %q, "cluster_id": "installed"}`, subject)
}

func (i *installation) ecpctl(args ...string) *result {
	var out, stderr bytes.Buffer
	env := cli.NewEnv(strings.NewReader(""), &out, &stderr)
	env.Machine = i.machine
	code := env.Execute(i.t.Context(), rootCommand(env), args)
	return &result{i.t, code, out.String(), stderr.String()}
}

func (i *installation) gotNoToken() {
	i.t.Helper()
	if n := i.tokens.Load(); n > 0 {
		i.t.Errorf("the server got %d tokens", n)
	}
}

// certificateOf issues a certificate for localhost, from the node CA or else from another one.
func certificateOf(t *testing.T, node string, ownCA bool) func(string) *pki.Pair {
	return func(dir string) *pki.Pair {
		if !ownCA {
			dir = t.TempDir()
			if err := pki.Init(dir, pki.DefaultTrustDomain); err != nil {
				t.Fatal(err)
			}
		}
		ca, err := pki.Open(dir, pki.Nodes)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := ca.Issue(pki.Request{Who: spiffe.Name{Node: node}, Hosts: []string{"localhost", "127.0.0.1"}, For: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		return pair
	}
}

func TestRootNeedsNoSettings(t *testing.T) {
	i := install(t, certificateOf(t, "cp-0", true))
	// The response has no role, so whoami suggests a command.
	i.ecpctl("whoami").exits(cli.ExitDone).prints("@cp-0").complains("installed", "  sudo ecpctl --tenant default bindings put")
	i.ecpctl("--tenant", "acme", "whoami").exits(cli.ExitDone).complains("tenant acme")

	i.write("jwt-secret", "edited")
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("systemctl restart")
	i.setEnvironment("SERVER_PORT=" + strings.TrimPrefix(deadServer(t), "http://127.0.0.1:"))
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("systemctl status")
	i.write("config.yaml", localnode.Marker+"\n{")
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("cannot use the node on this machine", "config.yaml")
	i.ecpctl("version", "--client").exits(cli.ExitDone)
}

func TestRootsTokenGoesOnlyToItsNode(t *testing.T) {
	for name, issue := range map[string]func(string) *pki.Pair{
		"another node": certificateOf(t, "cp-1", true),
		"another CA":   certificateOf(t, "cp-0", false),
	} {
		t.Run(name, func(t *testing.T) {
			i := install(t, issue)
			i.ecpctl("whoami").exits(cli.ExitFailed).complains("no credentials were sent")
			i.setEnvironment("HTTP_CERT=" + i.path("nodes.crt"))
			i.ecpctl("whoami").exits(cli.ExitFailed).complains("no credentials were sent")
			i.gotNoToken()
			i.setEnvironment("HTTP_CERT=" + i.path("served.crt"))
			i.ecpctl("whoami").exits(cli.ExitDone)
		})
	}
}

func TestAnySettingRulesOutRootsToken(t *testing.T) {
	i := install(t, certificateOf(t, "cp-0", true))
	i.machine.DefaultServer = strings.Replace(i.server.URL, "https", "http", 1)
	for _, name := range []string{"ECP_TOKEN", "ECP_TENANT", "ECP_SEVER"} {
		t.Setenv(name, "")
		i.ecpctl("whoami").exits(cli.ExitFailed).complains("requires HTTPS", "With sudo and without "+name, "export line")
		_ = os.Unsetenv(name)
	}
	ca := "--ca=" + i.path("nodes.crt")
	i.ecpctl("whoami", ca).exits(cli.ExitFailed).complains("without --ca")
	i.ecpctl("fleets", "delete", "edge", "--token=any").exits(cli.ExitFailed).complains("requires HTTPS", "without --token")
	i.ecpctl("whoami", ca, "--server", i.server.URL).exits(cli.ExitFailed).complains("unauthenticated")
	i.ecpctl("login").exits(cli.ExitFailed).complains("ecpctl login --server " + i.server.URL)
	i.ecpctl("context", "set", "here", ca, "--server", i.server.URL).exits(cli.ExitDone)
	i.ecpctl("context", "use", "here").exits(cli.ExitDone)
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("unauthenticated")
	i.gotNoToken()
}

func TestPlainNodeComesBeforeTheInstalledOne(t *testing.T) {
	i := install(t, certificateOf(t, "cp-0", true))
	var isNode atomic.Bool
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the default server got a token")
		}
		if isNode.Load() {
			w.Header().Set(wire.HeaderIndex, "1")
		}
		_, _ = io.WriteString(w, `{"subject": "anonymous", "cluster_id": "dev"}`)
	}))
	defer plain.Close()
	i.machine.DefaultServer = plain.URL
	i.ecpctl("whoami").exits(cli.ExitDone).prints("@cp-0") // some other application has the port
	isNode.Store(true)
	i.ecpctl("whoami").exits(cli.ExitDone).prints("anonymous")
	i.write("config.yaml", localnode.Marker+"\n{")
	i.ecpctl("whoami").exits(cli.ExitDone).prints("anonymous")

	i.write("config.yaml", "bind: 127.0.0.1\n") // as packaged
	plain.Close()
	i.machine.DefaultServer = deadServer(t)
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("connection refused", "--server or ECP_SERVER")
}

func TestAnotherUsersPlainNodeGetsNothing(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux can give a socket to another user")
	}
	i := install(t, certificateOf(t, "cp-0", true))
	t.Setenv("SUDO_UID", "")
	var requests atomic.Int64
	plain := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			requests.Add(1)
		}
		w.Header().Set(wire.HeaderIndex, "1")
		_, _ = io.WriteString(w, `{"subject": "anonymous"}`)
	}))
	plain.Listener.Close()
	plain.Listener = listenAs(t, 65534)
	plain.Start()
	defer plain.Close()
	i.machine.DefaultServer = plain.URL

	i.ecpctl("whoami").exits(cli.ExitFailed).complains("another user", "--server "+plain.URL)
	i.setEnvironment("SERVER_PORT=" + strings.TrimPrefix(plain.URL, "http://127.0.0.1:"))
	i.ecpctl("whoami").exits(cli.ExitFailed).complains("is not this machine's node")
	if requests.Load() > 0 {
		t.Errorf("the other user got %d requests", requests.Load())
	}
	i.gotNoToken()

	i.ecpctl("whoami", "--server", plain.URL).exits(cli.ExitDone).prints("anonymous")
	t.Setenv("SUDO_UID", "65534")
	i.ecpctl("whoami").exits(cli.ExitDone).prints("anonymous")

	// The service has a user of its own, and its operator may have turned TLS off.
	t.Setenv("SUDO_UID", "")
	i.setEnvironment("PEER_CERT=node.crt")
	i.ecpctl("whoami").exits(cli.ExitDone).prints("anonymous")
}

// listenAs returns a listener that belongs to a user.
func listenAs(t *testing.T, uid int) net.Listener {
	t.Helper()
	config := net.ListenConfig{}
	config.SetMultipathTCP(false) // the subflow would keep its owner
	listener, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tcp, ok := listener.(*net.TCPListener)
	if !ok {
		t.Fatalf("the listener is a %T", listener)
	}
	file, err := tcp.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Chown(uid, uid); err != nil {
		t.Fatal(err)
	}
	return listener
}

// sudo drops the variables and the contexts that select another cluster.
func TestWritesWithSudoNameTheLocalNode(t *testing.T) {
	i := install(t, certificateOf(t, "cp-0", true))
	const line = "cluster: the node on this machine"
	i.ecpctl("tenants", "list").withholds(line)
	i.ecpctl("tenants", "create", "acme").complains(line)
}
