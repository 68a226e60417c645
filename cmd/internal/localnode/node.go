package localnode

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/golang-jwt/jwt/v5"
)

const (
	// tokenLife is short because every request gets a new token.
	tokenLife = 5 * time.Minute
	// dialTimeout includes the TLS handshake.
	dialTimeout = 10 * time.Second
	// maxUserRunes keeps a subject below the nodes' limit of 256 bytes.
	maxUserRunes = 32
)

// Node is the node on this machine.
//
// It reads the files again only after a failure. A long command thus follows a key rotation, but is
// not disturbed by changed settings that the node has yet to restart with.
type Node struct {
	dir     string
	current atomic.Pointer[access]
}

// Open reads the installation in dir, and does not connect. The error is ErrNotInstalled if there
// is none, and wraps fs.ErrPermission for users other than root.
func Open(dir string) (*Node, error) {
	a, err := readAccess(dir)
	if err != nil {
		return nil, err
	}
	n := &Node{dir: dir}
	n.current.Store(a)
	return n, nil
}

// Address returns the host and port of the node's REST API.
func (n *Node) Address() string { return n.current.Load().address }

// Reload reads the files again. It keeps the previous content if they are unusable, as during an edit.
func (n *Node) Reload() {
	if a, err := readAccess(n.dir); err == nil {
		n.current.Store(a)
	}
}

// Token signs a token for a cluster administrator. Send it only through Transport.
func (n *Node) Token(context.Context) (string, error) {
	a := n.current.Load()
	now := time.Now()
	claims := jwt.MapClaims{
		"sub": subject(os.Geteuid(), os.Getenv("SUDO_USER"), a.nodeID), "role": "admin", "tenant": "*",
		"iat": now.Unix(), "exp": now.Add(tokenLife).Unix(),
	}
	if a.issuer != "" {
		claims["iss"] = a.issuer
	}
	if a.audience != "" {
		claims["aud"] = a.audience
	}
	return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(a.key)
}

// subject names the caller in the history and the audit log. The prefix keeps it apart from the
// subjects and email addresses of other users, and so from their role bindings.
func subject(uid int, sudoUser, nodeID string) string {
	switch {
	case uid != 0:
		return "local:uid-" + strconv.Itoa(uid) + "@" + nodeID
	case sudoUser == "" || sudoUser == "root":
		return "local:root@" + nodeID
	}
	name := []rune(sudoUser)
	name = name[:min(len(name), maxUserRunes)]
	for i, r := range name {
		alphanumeric := unicode.IsLetter(r) || unicode.IsDigit(r)
		if !alphanumeric && !strings.ContainsRune("._-@", r) {
			name[i] = '_'
		}
	}
	return "sudo:" + string(name) + "@" + nodeID
}

// Transport sends requests to this node, whatever their URL. It uses no HTTP proxy.
func (n *Node) Transport() *http.Transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return n.Dial(ctx) }
	return &http.Transport{DialContext: dial, DialTLSContext: dial, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute}
}

// Dial returns a TLS connection whose peer has authenticated as this node.
func (n *Node) Dial(ctx context.Context) (net.Conn, error) {
	conn, err := n.current.Load().dial(ctx)
	if err == nil {
		return conn, nil
	}
	n.Reload() // the node may have restarted with another CA or port
	return n.current.Load().dial(ctx)
}

func (a *access) dial(ctx context.Context) (net.Conn, error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: a.tlsConfig()}
	return dialer.DialContext(ctx, "tcp", a.address)
}
