package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
)

const (
	// probeTimeout limits each look at the installed node and at the default server.
	probeTimeout = 5 * time.Second
	// probePause is the time between two looks, while --timeout waits for a node to start.
	probePause = 200 * time.Millisecond
)

// Machine says where a command looks for a node if the user has selected no cluster.
type Machine struct {
	// NodeDir is the directory of the installed node, or "" for none.
	NodeDir string
	// DefaultServer is the address of a node without TLS.
	DefaultServer string
}

// firstSetting returns the name of a connection flag, variable or context that the user has set, or
// "" if there is none. Even an empty or unknown variable counts: it may be a script's failed attempt
// to select another cluster or fewer permissions.
func (env *Env) firstSetting(given func(flag string) bool) string {
	for _, flag := range []string{"context", "server", "ca", "token", "token-file"} {
		if given(flag) {
			return "--" + flag
		}
	}
	for _, assignment := range os.Environ() {
		if name, _, _ := strings.Cut(assignment, "="); strings.HasPrefix(name, "ECP_") {
			return name
		}
	}
	if env.ContextName != "" {
		return "context " + env.ContextName
	}
	return ""
}

// selectLocalNode switches to the installed node, if the user has set nothing and may read its keys.
// A node without TLS at the default address takes precedence, because scripts rely on reaching it.
func (env *Env) selectLocalNode(ctx context.Context) {
	if !env.serverIsDefault || env.Unresolved != nil || env.lookedForLocal {
		return
	}
	env.lookedForLocal = true
	node, err := localnode.Open(env.Machine.NodeDir)
	if errors.Is(err, localnode.ErrNotInstalled) {
		return
	}
	if err != nil || env.setting != "" { // explainLocalNode reports it, unless the default server works
		env.defaultHasTLS = identify(ctx, env.Server) == tlsServer
		return
	}
	giveUp := time.Now().Add(env.timeout)
	for {
		running := isRunning(ctx, node)
		hasDefaultAddress := "http://"+node.Address() == env.Server
		holdsDefaultAddress := running && hasDefaultAddress // a probe would fill its log
		if !holdsDefaultAddress && identify(ctx, env.Server) == plainNode {
			// At the node's own address, the other user may be that of the node, which hangs.
			if refusal := checkPlainNode(env.Server); refusal == nil || !hasDefaultAddress {
				env.Unresolved = refusal
				return
			}
		}
		keepWaiting := env.waitForReady && time.Now().Before(giveUp)
		if running || !keepWaiting || ctx.Err() != nil {
			env.local = node
			env.Server = "https://" + node.Address()
			env.waitForReady = running // long commands must outlast a restart, as in a key rotation
			return
		}
		time.Sleep(probePause)
	}
}

// checkPlainNode refuses a server that another user runs. It cannot authenticate, and would get the
// secrets in requests that root may mean for the installed node.
func checkPlainNode(server string) error {
	address, err := netip.ParseAddrPort(strings.TrimPrefix(server, "http://"))
	if err == nil && localnode.IsOwnListener(int(address.Port())) {
		return nil
	}
	return WithHint(
		fmt.Errorf("another user's program at %s may be a node too, so no request was sent to it or to the installed node", server),
		"To use that program, add --server "+server+". To use the installed node, stop that program, or run the export "+
			`line that "sudo envoy-control-plane init" prints.`)
}

func isRunning(ctx context.Context, node *localnode.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := node.Dial(ctx)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// listener is the kind of program at an address.
type listener int

const (
	noNode listener = iota
	// plainNode includes a program that hangs: the commands for a suspended development cluster must
	// not change the installed one.
	plainNode
	tlsServer
)

// identify sends a request without TLS or credentials.
func identify(ctx context.Context, server string) listener {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, server+"/health", http.NoBody)
	if err != nil {
		return noNode
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		if ctx.Err() != nil {
			return plainNode
		}
		return noNode
	}
	defer response.Body.Close()
	switch {
	case response.Header.Get(wire.HeaderIndex) != "":
		return plainNode
	case response.StatusCode == http.StatusBadRequest:
		return tlsServer
	}
	return noNode
}

// useLocalNode adapts a client's options to a node's machine.
func (env *Env) useLocalNode(o *client.Options) {
	if env.local != nil {
		o.Transport = env.local.Transport()
		o.TokenFunc = env.local.Token
		o.TokenRejected = env.local.Reload
	} else if env.defaultHasTLS {
		// A TLS server responds to PATCH and DELETE by closing the connection, which would look like a
		// write with an unknown outcome. This fails each request before it is sent, as GET would fail.
		rejection := &client.Error{Status: http.StatusBadRequest, Server: env.Server, Detail: "the server requires HTTPS"}
		o.TokenFunc = func(context.Context) (string, error) { return "", rejection }
	}
}

// explainLocalNode replaces the errors and the advice that would mislead on a node's machine.
func (env *Env) explainLocalNode(cmd *cobra.Command, err error) error {
	if env.local != nil {
		return WithHint(err, env.localNodeHint(err))
	}
	if !env.serverIsDefault || !foundNoNode(err, env.Server) {
		return err
	}
	node, unusable := localnode.Open(env.Machine.NodeDir)
	if errors.Is(unusable, localnode.ErrNotInstalled) {
		return err
	}
	server := "https://localhost:8080"
	if node != nil {
		server = "https://" + node.Address()
	}
	problem := "the node on this machine requires HTTPS and credentials"
	asRoot := "Run the command with sudo, which needs no token."
	switch {
	case cmd.Name() == "login":
		asRoot = "With sudo, other commands need no login."
	case errors.Is(unusable, fs.ErrPermission):
	case unusable != nil:
		problem = fmt.Sprintf("cannot use the node on this machine: %v", unusable)
		asRoot = "Fix the node's settings, so that root needs no token."
	case env.setting != "":
		asRoot = fmt.Sprintf("With sudo and without %s, the command needs no token.", Clean(env.setting))
	default:
		return err // the command has used a node without TLS, which has stopped
	}
	ca := wire.ShellWord(filepath.Join(env.Machine.NodeDir, localnode.CAFile))
	return WithHint(errors.New(problem), asRoot+"\n"+
		`Or use a token: run the export line that "sudo envoy-control-plane init" prints. With single sign-on, run:`+"\n"+
		"  ecpctl login --server "+server+" --ca "+ca)
}

// foundNoNode reports whether nothing listens at a server's address, or something other than a node
// without TLS.
func foundNoNode(err error, server string) bool {
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return false
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code == "" && e.Server == server
	}
	return isRequestTo(err, server) && isDial(err)
}

func isRequestTo(err error, server string) bool {
	e, ok := errors.AsType[*url.Error](err)
	return ok && strings.HasPrefix(e.URL, server+"/")
}

// localNodeHint returns advice for an error of root's connection, or "" if the usual advice applies.
func (env *Env) localNodeHint(err error) string {
	const restart = `If you have changed the node's settings or keys, restart it: "sudo systemctl restart envoy-control-plane".`
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	_, refused := errors.AsType[*net.OpError](err)
	switch {
	case client.CodeOf(err) == wire.CodeUnauthenticated:
		return restart
	case !isRequestTo(err, env.Server) || errors.Is(err, client.ErrOutcomeUnknown):
		return ""
	case untrusted || notTLS || errors.Is(err, http.ErrSchemeMismatch):
		return "The program at " + env.local.Address() + " is not this machine's node, so no credentials were sent. " + restart
	case refused:
		return `The node on this machine is not responding; see "systemctl status envoy-control-plane".`
	}
	return ""
}

// keepSudo adds sudo to the commands that text suggests, if this command has needed it.
func (env *Env) keepSudo(text string) string {
	if env.local == nil || os.Getenv("SUDO_USER") == "" {
		return text
	}
	var out strings.Builder
	done := 0
	for _, m := range mention.FindAllStringSubmatchIndex(text, -1) {
		start, end := m[2]-len("ecpctl "), m[3]
		isStep := env.connects(text[m[2]:end]) && !notAStep.MatchString(text[end:])
		if isStep && !strings.HasSuffix(text[:start], "sudo ") {
			out.WriteString(text[done:start] + "sudo ")
			done = start
		}
	}
	return out.String() + text[done:]
}
