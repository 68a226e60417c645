package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Pebble is a running ACME certificate authority (CA) for tests, with a DNS server that resolves
// every name to 127.0.0.1.
type Pebble struct {
	*launch.Process

	dns *launch.Process
	// Directory is the ACME directory URL, and CA is the path of the CA certificate to trust for
	// it.
	Directory, CA string
	// Management is the URL of the management API.
	Management string
	// DNS is the address of the DNS server.
	DNS string
	// records is the URL below which the DNS server takes records.
	records string
}

// PebbleOptions describe how to start a Pebble.
type PebbleOptions struct {
	Dir string
	// Answers is the port on 127.0.0.1 where Pebble validates HTTP-01 challenges.
	Answers int
	// Accounts maps key ids to external account binding (EAB) keys. If it is set, EAB is required.
	Accounts map[string]string
	// DNS is the address of a DNS server to use instead of the built-in one.
	DNS string
}

// BlockedName is a domain for which Pebble refuses to issue certificates. Requesting its parent
// domain makes Pebble panic.
const BlockedName = "blocked.example"

// StartPebble starts a CA. Its state is lost when it stops.
func StartPebble(ctx context.Context, o PebbleOptions) (*Pebble, error) {
	bins, err := Make(ctx, "pebble")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(4)
	if err != nil {
		return nil, err
	}
	own := filepath.Join(o.Dir, "pki")
	pair, err := issueServer(own)
	if err != nil {
		return nil, fmt.Errorf("start pebble: %w", err)
	}
	p := &Pebble{
		Directory: "https://" + launch.Loopback(ports[0]) + "/dir", CA: filepath.Join(own, "nodes.crt"),
		Management: "https://" + launch.Loopback(ports[1]), DNS: cmp.Or(o.DNS, launch.Loopback(ports[2])), records: "http://" + launch.Loopback(ports[3]),
	}
	settings, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": launch.Loopback(ports[0]), "managementListenAddress": launch.Loopback(ports[1]),
		"certificate": pair + ".crt", "privateKey": pair + ".key", "httpPort": o.Answers, "tlsPort": o.Answers,
		"externalAccountBindingRequired": o.Accounts != nil, "externalAccountMACKeys": o.Accounts,
		"domainBlocklist": []string{BlockedName}, "keyAlgorithm": "ecdsa",
		"profiles": map[string]any{"default": map[string]any{"validityPeriod": 7776000}, "shortlived": map[string]any{"validityPeriod": 518400}},
	}})
	file := filepath.Join(o.Dir, "pebble.json")
	if err := errors.Join(err, os.WriteFile(file, settings, 0o600)); err != nil {
		return nil, fmt.Errorf("start pebble: %w", err)
	}
	folder := filepath.Dir(bins[0])
	p.dns, err = launch.Start(launch.Command{
		Path: filepath.Join(folder, "pebble-challtestsrv"), Stop: "TERM", Log: filepath.Join(o.Dir, "dns.log"),
		Args: []string{
			"-dnsserver", launch.Loopback(ports[2]), "-management", launch.Loopback(ports[3]), "-defaultIPv6", "",
			"-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "",
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start pebble: %w", err)
	}
	p.Process, err = launch.Start(launch.Command{
		Path: bins[0], Stop: "TERM", Log: filepath.Join(o.Dir, "pebble.log"), Env: []string{"PEBBLE_VA_NOSLEEP=1"},
		Args: []string{"-config", file, "-dnsserver", p.DNS},
	})
	if err != nil {
		p.dns.Kill()
		return nil, fmt.Errorf("start pebble: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	if err := p.WaitUntil(ctx, func(ctx context.Context) bool {
		return takes(ctx, launch.Loopback(ports[0])) && takes(ctx, launch.Loopback(ports[2])) && takes(ctx, launch.Loopback(ports[3]))
	}); err != nil {
		p.Kill()
		return nil, fmt.Errorf("start pebble: %w", err)
	}
	return p, nil
}

// Kill terminates the CA and its DNS server.
func (p *Pebble) Kill() {
	p.Process.Kill()
	p.dns.Kill()
}

// WebhookUser and WebhookPassword are the credentials that ServeHTTP requires.
const (
	WebhookUser     = "acme"
	WebhookPassword = "writes-records"
)

// ServeHTTP implements the webhook of lego's httpreq provider by updating the DNS server's records.
func (p *Pebble) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if user, password, _ := r.BasicAuth(); user != WebhookUser || password != WebhookPassword {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	var in struct{ FQDN, Value string }
	path, known := map[string]string{"/present": "/set-txt", "/cleanup": "/clear-txt"}[r.URL.Path]
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || !known {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	status, err := p.record(r.Context(), path, map[string]string{"host": in.FQDN, "value": in.Value})
	if err != nil {
		status = http.StatusBadGateway
	}
	w.WriteHeader(status)
}

// SetAddress makes a name resolve to another IPv4 address than 127.0.0.1.
func (p *Pebble) SetAddress(ctx context.Context, host, address string) error {
	return p.changeDNS(ctx, "/add-a", map[string]any{"host": host, "addresses": []string{address}})
}

// ResetAddress makes a name resolve to 127.0.0.1 again.
func (p *Pebble) ResetAddress(ctx context.Context, host string) error {
	return p.changeDNS(ctx, "/clear-a", map[string]any{"host": host})
}

// FailLookups makes the DNS server respond to queries for a name with SERVFAIL.
func (p *Pebble) FailLookups(ctx context.Context, host string) error {
	return p.changeDNS(ctx, "/set-servfail", map[string]any{"host": host})
}

func (p *Pebble) changeDNS(ctx context.Context, path string, change map[string]any) error {
	status, err := p.record(ctx, path, change)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("the DNS server responds to %s with status %d", path, status)
	}
	return err
}

func (p *Pebble) record(ctx context.Context, path string, what any) (status int, err error) {
	body, err := json.Marshal(what)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.records+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// issueServer makes an authority in a folder, and with it the certificate of a server on loopback. It returns the path of the
// certificate without its ending.
func issueServer(dir string) (string, error) {
	if err := pki.Init(dir, "pebble"); err != nil {
		return "", err
	}
	authority, err := pki.Open(dir, "nodes")
	if err != nil {
		return "", err
	}
	pair, err := authority.Issue(pki.Request{Who: spiffe.Name{Node: "pebble"}, Hosts: []string{"127.0.0.1"}, For: time.Hour})
	if err != nil {
		return "", err
	}
	prefix := filepath.Join(dir, "server")
	return prefix, pair.Write(prefix)
}

// takes reports whether a server takes connections.
func takes(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	return err == nil && conn.Close() == nil
}
