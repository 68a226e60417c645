package config

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/xds"
)

// Values of --peer-tls and --xds-tls.
const (
	tlsOff    = "off"
	tlsAccept = "accept"
	tlsDial   = "dial" // for peers only
	TLSOnly   = "only"
)

// tlsDefault ends the help of --peer-tls and --xds-tls.
const tlsDefault = " (default: off on loopback or with --insecure, otherwise required)"

// Identity is how nodes, proxies and users prove who they are.
type Identity struct {
	TrustDomain                string
	PKIDir                     string
	PublicHosts                []string
	certificateHosts           []string
	PeerTLS, PeerCert, peerKey string
	PeerCA                     string
	GossipKeyFile              string
	xdsTLS, XDSCert, xdsKey    string
	xdsClientCA                string
	httpCert, httpKey          string
	JWTSecretFile              string
	JWTIssuer, JWTAudience     string
	provider                   provider
	login                      login

	// What was read from the files; nil without.
	peer, Proxies, HTTP *pki.Files
	CAs                 *pki.Directory
	Self                *pki.SelfIssued // also nil if --peer-cert is set
	GossipKeys          [][]byte
	JWTSecrets          [][]byte

	// Weak are secrets that others on this host may read or guess. They are refused beyond loopback.
	Weak []error
}

// minSecretBytes is the least length of a secret for HS256.
const minSecretBytes = 32

// register defines the flags.
func (i *Identity) register(flags *pflag.FlagSet) {
	flags.StringVar(&i.TrustDomain, "trust-domain", pki.DefaultTrustDomain, "SPIFFE trust domain of the cluster; "+
		"certificates from other trust domains are rejected")
	flags.StringVar(&i.PKIDir, "pki-dir", "", "directory with the CAs from \"ca init\"; lets proxies enrol with "+
		"ecp-agent. If it includes nodes.key and --peer-cert is not set, the node also issues and renews its own "+
		"certificate, and serves the REST API over HTTPS (default: no enrolment)")
	flags.StringSliceVar(&i.PublicHosts, "public-host", nil, "addresses at which proxies reach the cluster, such as a "+
		"load balancer, as comma-separated host[:xds-port]; used in join tokens and added to a self-issued certificate "+
		"(default: the --advertise address of each node)")
	flags.StringSliceVar(&i.certificateHosts, "certificate-hosts", nil, "additional DNS names and IP addresses for a "+
		"self-issued certificate, such as those of the REST API; unlike --public-host, they are not used in join tokens")
	flags.StringVar(&i.PeerTLS, "peer-tls", tlsOff, "mTLS between nodes: off (plaintext only), accept (connect in "+
		"plaintext, accept both), dial (connect with TLS, accept both) or only (TLS only). To switch a running cluster, go through "+
		"these modes in order, with one rolling restart for each"+tlsDefault)
	flags.StringVar(&i.PeerCert, "peer-cert", "", "certificate of this node, with the URI SAN spiffe://TRUST-DOMAIN/node/NODE-ID (default: none)")
	flags.StringVar(&i.peerKey, "peer-key", "", "private key of --peer-cert")
	flags.StringVar(&i.PeerCA, "peer-ca", "", "CA bundle for verifying node certificates (default: nodes.crt in --pki-dir)")
	flags.StringVar(&i.GossipKeyFile, "gossip-key-file", "", "file with the keys that encrypt gossip, one per "+
		"line, each 32 random bytes in base64; the first key encrypts, all keys decrypt (default: gossip is not "+
		"encrypted)")
	flags.StringVar(&i.xdsTLS, "xds-tls", tlsOff, "mTLS on --xds-port: off (plaintext only), accept (both TLS and "+
		"plaintext) or only (TLS only)"+tlsDefault)
	flags.Lookup("peer-tls").DefValue = "" // see tlsDefault
	flags.Lookup("xds-tls").DefValue = ""
	flags.StringVar(&i.XDSCert, "xds-cert", "", "server certificate presented to proxies (default: --peer-cert)")
	flags.StringVar(&i.xdsKey, "xds-key", "", "private key of --xds-cert (default: --peer-key)")
	flags.StringVar(&i.xdsClientCA, "xds-client-ca", "", "CA bundle for verifying proxy certificates, whose URI "+
		"SAN is spiffe://TRUST-DOMAIN/tenant/TENANT/fleet/FLEET, optionally followed by /proxy/ID; proxies.crt in "+
		"--pki-dir is trusted as well")
	flags.StringVar(&i.httpCert, "http-cert", "", "TLS certificate of the REST API (default: plain HTTP)")
	flags.StringVar(&i.httpKey, "http-key", "", "private key of --http-cert")
	flags.StringVar(&i.JWTSecretFile, "jwt-secret-file", "", "file with the secrets that sign API tokens, one "+
		"per line; alternatively, set JWT_SECRET to a single secret (default: no authentication)")
	i.provider.register(flags)
	i.login.register(flags)
	flags.StringVar(&i.JWTIssuer, "jwt-issuer", "", "required issuer (iss) of tokens signed with a JWT secret (default: any)")
	flags.StringVar(&i.JWTAudience, "jwt-audience", "", "required audience (aud) of tokens signed with a JWT secret (default: any)")
}

// read reads all files and returns all mistakes; some may be nil.
func (i *Identity) read(nodeID string, getenv func(string) string) []error {
	if i.XDSCert == "" && i.xdsKey == "" {
		i.XDSCert, i.xdsKey = i.PeerCert, i.peerKey
	}
	wrong := slices.Concat(i.readPeer(nodeID), i.readProxies(nodeID), i.readHTTP(), i.readSecrets(getenv), i.readLogin(getenv))
	if i.GossipKeyFile != "" {
		raw, err := i.readPrivate("--gossip-key-file", i.GossipKeyFile)
		if err == nil {
			i.GossipKeys, err = parseGossipKeys(raw)
		}
		if err != nil {
			wrong = append(wrong, fmt.Errorf("--gossip-key-file: %w", err))
		}
	}
	return wrong
}

func (i *Identity) readPeer(nodeID string) []error {
	if !slices.Contains([]string{tlsOff, tlsAccept, tlsDial, TLSOnly}, i.PeerTLS) {
		return []error{fmt.Errorf("--peer-tls: must be off, accept, dial or only, got %q", i.PeerTLS)}
	}
	if i.PeerTLS == tlsOff {
		return nil
	}
	var err error
	i.peer, err = i.load("--peer-tls", "peer", i.PeerCert, i.peerKey, "--peer-ca", cmp.Or(i.PeerCA, i.inPKI("nodes.crt")))
	return []error{err, i.ownName("--peer-cert", i.peer, nodeID)}
}

func (i *Identity) readProxies(nodeID string) []error {
	if !slices.Contains([]string{tlsOff, tlsAccept, TLSOnly}, i.xdsTLS) {
		return []error{fmt.Errorf("--xds-tls: must be off, accept or only, got %q", i.xdsTLS)}
	}
	if i.xdsTLS == tlsOff {
		return nil
	}
	var err error
	i.Proxies, err = i.load("--xds-tls", "xds", i.XDSCert, i.xdsKey, "--xds-client-ca", i.xdsClientCA, i.inPKI("proxies.crt"))
	if err == nil && i.CAs != nil && !i.Self.Supplies(i.Proxies) {
		if _, _, err := i.NodeChain(); err != nil {
			return []error{fmt.Errorf("--pki-dir: %w", err)}
		}
	}
	return []error{err, i.ownName("--xds-cert", i.Proxies, nodeID)}
}

func (i *Identity) readHTTP() []error {
	if i.httpCert == "" && i.httpKey == "" && i.Self == nil {
		return nil
	}
	var err error
	i.HTTP, err = i.load("TLS for the REST API", "http", i.httpCert, i.httpKey, "")
	return []error{err}
}

// load reads a certificate, its key and the CA bundles that verify the other side. Without the first
// two, it uses the node's self-issued certificate.
func (i *Identity) load(what, prefix, cert, key, authoritiesFlag string, authorities ...string) (*pki.Files, error) {
	authorities = slices.DeleteFunc(authorities, func(path string) bool { return path == "" })
	if cert == "" && key == "" && i.Self != nil {
		return pki.Source{Self: i.Self, Authorities: authorities}.Load()
	}
	if cert == "" || key == "" || len(authorities) == 0 && authoritiesFlag != "" {
		return nil, fmt.Errorf("%s: requires --%s-cert, --%s-key%s", what, prefix, prefix, strings.TrimSuffix(" and "+authoritiesFlag, " and "))
	}
	if _, err := i.readPrivate("--"+prefix+"-key", key); err != nil {
		return nil, fmt.Errorf("--%s-key: %w", prefix, err)
	}
	files, err := pki.Source{Cert: cert, Key: key, Authorities: authorities}.Load()
	if err != nil {
		return nil, fmt.Errorf("--%s-cert: %w", prefix, err)
	}
	return files, nil
}

// ownName checks that a certificate names this node.
func (i *Identity) ownName(flag string, files *pki.Files, nodeID string) error {
	if files == nil {
		return nil
	}
	who, err := fsm.PrincipalOf(files.Leaf().URIs, i.TrustDomain)
	if err == nil && (who.Kind != fsm.KindNode || who.ID != nodeID) {
		err = fmt.Errorf("the certificate was not issued for node %q", nodeID)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; this node's certificate must have the URI SAN %s", flag, err, fsm.Principal{Kind: fsm.KindNode, ID: nodeID}.URI(i.TrustDomain))
	}
	return nil
}

// readPrivate reads a file that only this node should read. Kubernetes mounts such files for the node's
// group, so a group may read them.
func (i *Identity) readPrivate(flag, path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o027 != 0 {
		i.Weak = append(i.Weak, fmt.Errorf("%s: other users can read or modify %s (mode %04o); run chmod 600 on it", flag, path, mode))
	}
	return os.ReadFile(path)
}

// readSecrets reads the secrets for HS256: one a line in the file, or the one in JWT_SECRET.
func (i *Identity) readSecrets(getenv func(string) string) []error {
	lines := [][]byte{[]byte(getenv("JWT_SECRET"))}
	if i.JWTSecretFile != "" {
		raw, err := i.readPrivate("--jwt-secret-file", i.JWTSecretFile)
		if err != nil {
			return []error{fmt.Errorf("--jwt-secret-file: %w", err)}
		}
		lines = bytes.Split(raw, []byte("\n"))
	}
	for _, line := range lines {
		secret := bytes.TrimSpace(line)
		if len(secret) == 0 {
			continue
		}
		if len(secret) < minSecretBytes {
			i.Weak = append(i.Weak, fmt.Errorf("--jwt-secret-file, JWT_SECRET: a secret of %d bytes can be guessed; use %d bytes or more", len(secret), minSecretBytes))
		}
		i.JWTSecrets = append(i.JWTSecrets, secret)
	}
	var wrong []error
	if i.JWTSecretFile != "" && len(i.JWTSecrets) == 0 {
		wrong = append(wrong, fmt.Errorf("--jwt-secret-file: %s is empty", i.JWTSecretFile))
	}
	return append(wrong, i.checkProvider()...)
}

// Authenticates reports whether users prove who they are.
func (i *Identity) Authenticates() bool {
	return len(i.JWTSecrets) > 0 || i.provider.exists() || i.login.issuer != ""
}

// parseGossipKeys reads keys, one a line: 32 bytes in base64.
func parseGossipKeys(text []byte) ([][]byte, error) {
	var keys [][]byte
	for n, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(string(line))
		if err != nil || len(key) != 32 {
			return nil, fmt.Errorf("line %d: a key must be 32 bytes in base64", n+1)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("the file contains no key")
	}
	return keys, nil
}

// Peers returns how this node proves itself to others, nil without.
func (i *Identity) Peers() *transport.TLS {
	if i.peer == nil {
		return nil
	}
	return &transport.TLS{
		Server: i.peer.Server(), Client: i.peer.Client(), TrustDomain: i.TrustDomain,
		Dial: i.PeerTLS == tlsDial || i.PeerTLS == TLSOnly, Only: i.PeerTLS == TLSOnly,
	}
}

// ProxyTLS returns how proxies prove themselves, nil without.
func (i *Identity) ProxyTLS() *xds.TLS {
	if i.Proxies == nil {
		return nil
	}
	return &xds.TLS{Server: i.Proxies.Server(), TrustDomain: i.TrustDomain, Only: i.xdsTLS == TLSOnly}
}

// Files are the certificates in use, by what they are for.
func (i *Identity) Files() map[string]*pki.Files {
	all := map[string]*pki.Files{"peer": i.peer, "xds": i.Proxies, "http": i.HTTP}
	for use, f := range all {
		if f == nil {
			delete(all, use)
		}
	}
	return all
}

// Certificates returns, by use, each certificate that someone must replace. A self-issued
// certificate is represented by its CA, because the node renews it.
func (i *Identity) Certificates() map[string]*x509.Certificate {
	all := map[string]*x509.Certificate{}
	for use, f := range i.Files() {
		all[use] = f.Leaf()
		if i.Self.Supplies(f) {
			all[use] = i.CAs.Current().Nodes.Certificate()
		}
	}
	if i.CAs != nil {
		all["proxy-ca"] = i.CAs.Current().Proxies.Certificate()
	}
	return all
}

// Expiry returns the earliest expiry of the certificates, or zero if there are none.
func (i *Identity) Expiry() (first time.Time) {
	for _, cert := range i.Certificates() {
		if first.IsZero() || cert.NotAfter.Before(first) {
			first = cert.NotAfter
		}
	}
	return first
}

// parseNetworks reads addresses and networks.
func parseNetworks(texts []string) ([]netip.Prefix, error) {
	var out []netip.Prefix
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			address, single := netip.ParseAddr(text)
			if single != nil {
				return nil, fmt.Errorf("%q is not an IP address or CIDR", text)
			}
			network = netip.PrefixFrom(address, address.BitLen())
		}
		out = append(out, network)
	}
	return out, nil
}

// CustomTrustDomain returns the trust domain, or "" if it is the default.
func (i *Identity) CustomTrustDomain() string {
	if i.TrustDomain == pki.DefaultTrustDomain {
		return ""
	}
	return i.TrustDomain
}
