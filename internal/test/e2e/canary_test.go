//go:build full

package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// public is no secret. It must be found everywhere, or the search is blind.
const public = "plain-canary"

// canary looks for secrets where they must not be.
type canary struct {
	t *testing.T
	// secrets are the ways to write each secret, by what it is.
	secrets map[string][][]byte
	// seen are the places where public was found.
	seen map[string]bool

	mu      sync.Mutex
	answers bytes.Buffer // of the REST API
}

// hide remembers a secret and returns it. If it is in base64, its bytes are secret too.
func (k *canary) hide(what, text string) string {
	k.secrets[what] = forms([]byte(text))
	for _, e := range []*base64.Encoding{base64.StdEncoding, base64.RawURLEncoding} {
		if raw, err := e.DecodeString(text); err == nil {
			k.secrets[what] = append(k.secrets[what], forms(raw)...)
		}
	}
	return text
}

// hideFile is like hide, for the first line of a file that is no PEM header.
func (k *canary) hideFile(what, path string) string {
	k.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		k.t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	if strings.HasPrefix(lines[0], "-----") {
		lines = lines[1:]
	}
	k.hide(what, lines[0])
	return path
}

// forms returns a secret as it is, in hexadecimal, and in base64 wherever it begins in the encoded text.
func forms(secret []byte) [][]byte {
	all := [][]byte{secret, []byte(hex.EncodeToString(secret))}
	for before := range 3 {
		text := base64.RawStdEncoding.EncodeToString(append(make([]byte, before), secret...))
		all = append(all, []byte(text[2*before:len(text)-1])) // the characters at both ends depend on the neighbours
	}
	return all
}

func (k *canary) search(place, name string, content []byte) {
	k.seen[place] = k.seen[place] || bytes.Contains(content, []byte(public))
	for what, all := range k.secrets {
		for _, form := range all {
			if i := bytes.Index(content, form); i >= 0 {
				k.t.Errorf("%s (%s) contains %s, after %q", place, name, what, content[max(0, i-80):i])
			}
		}
	}
}

// listen puts a proxy before each node. It adds a token to requests that have none, and keeps all answers but new tokens.
func (k *canary) listen(c *cluster, token string) {
	k.t.Helper()
	for i, node := range c.urls {
		to, err := url.Parse(node)
		if err != nil {
			k.t.Fatal(err)
		}
		server := httptest.NewServer(&httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(to)
				r.Out.Header.Del("Accept-Encoding")
				if r.Out.Header.Get("Authorization")+r.Out.Header.Get("Sec-WebSocket-Protocol") == "" {
					r.Out.Header.Set("Authorization", "Bearer "+token)
				}
			},
			ModifyResponse: func(r *http.Response) error {
				body, err := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(body))
				k.mu.Lock()
				defer k.mu.Unlock()
				if !strings.Contains(r.Request.URL.Path, "tokens/") {
					fmt.Fprintf(&k.answers, "\n%s %s: %v ", r.Request.Method, r.Request.URL.Path, r.Header)
					k.answers.Write(body)
				}
				return err
			},
		})
		k.t.Cleanup(server.Close)
		c.urls[i] = server.URL
	}
}

// TestNothingLeaks drives keys, tokens and passwords through a cluster, also where it refuses them or where something is
// down. Then it searches every byte that the cluster has written or answered.
func TestNothingLeaks(t *testing.T) {
	t.Parallel()
	k := &canary{t: t, secrets: map[string][][]byte{}, seen: map[string]bool{}}
	database := local.TestDatabase(t)
	if u, err := url.Parse(database); err == nil {
		if password, ok := u.User.Password(); ok {
			k.hide("the password of the database", password)
		}
	}
	c := newCluster(t, 3, database, "--log-level", "debug")
	authorities := c.certify()
	jwt := k.hideFile("the secret that signs tokens", secretsKey(t))
	k.hideFile("the key of the node CA", filepath.Join(authorities, "nodes.key"))
	k.hideFile("the key of the proxy CA", filepath.Join(authorities, "proxies.key"))
	env := []string{
		"PKI_DIR=" + authorities,
		"JWT_SECRET_FILE=" + jwt,
		"SECRETS_KEY_FILE=" + k.hideFile("the key of secrets", secretsKey(t)), "GOSSIP_KEY_FILE=" + k.hideFile("the key of gossip", secretsKey(t)),
		// Nobody listens on port 1.
		"JWKS_URL=http://ecp:" + k.hide("the password of the identity provider", "idp"+rand.Text()) + "@127.0.0.1:1/keys",
		"JWKS_ISSUER=https://id.invalid", "JWKS_AUDIENCE=ecp",
		"BACKUP_TO=s3://backups?endpoint=http://127.0.0.1:1", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=" + k.hide("the key of the bucket", "s3"+rand.Text()),
	}
	for i := range c.options {
		o := &c.options[i]
		k.hideFile("the key of "+o.ID, filepath.Join(authorities, o.ID+".key"))
		o.Env = append(o.Env, env...)
	}
	c.options[2].Env = append(c.options[2].Env,
		"DATABASE_READ_URL=postgres://reader:"+k.hide("the password of the replica", "replica"+rand.Text())+"@127.0.0.1:1/none")
	token := k.hide("a signed token", strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", jwt, "--subject", public, "--role", "admin")))
	k.listen(c, token)
	c.start()

	port := freePorts(t, 1)[0]
	c.ecpctl(0, fmt.Sprintf(tlsListener, port), "apply", "-f", "-", "--fleet", public)
	cert, key := certificate(t, "canary")
	k.hideFile("the private key of a secret", key)
	c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", key)
	c.ecpctl(0, strings.ReplaceAll(`{"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", "name": "login",
		"generic_secret": {"secret": {"inline_string": "PASSWORD"}}}`, "PASSWORD", k.hide("a password", "pw"+rand.Text())), "secrets", "put", "-f", "-")
	c.ecpctl(0, "", "issuers", "put", "dns", "--accept-terms", "--dns-webhook", "http://127.0.0.1:1", "--dns-user", "ecp",
		"--dns-password-file", k.hideFile("the password for the DNS", secretsKey(t)))
	dir := filepath.Join(t.TempDir(), "envoy")
	c.ecpctl(0, "", "bootstrap", "proxy", "--fleet", public, "--pki", authorities, "--out", dir)
	c.startFrom(dir)
	testkit.Eventually(t, "Envoy has the certificate", func() error { return shows(port, "canary") })

	own := strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--subject", "ci", "--role", "operator"))
	k.hide("a token of the cluster", strings.TrimPrefix(own, "ecp_ci_"))
	c.ecpctl(0, "", "--token", own, "get", "fleets")
	c.ecpctl(0, "", "token", "revoke", "ci")
	c.ecpctl(1, "", "--token", own, "get", "fleets") // refused
	k.refused(c)
	k.enrol(c)

	c.nodes[c.leader()].Kill()
	c.start()
	c.archivedOnce()
	backup := filepath.Join(t.TempDir(), "backup")
	c.ecpctl(0, "", "backup", backup)
	k.readAll(c)
	k.searchAll(c, backup)
}

// enrol takes a machine through enrolment and removal, and has its token and key rejected.
func (k *canary) enrol(c *cluster) {
	k.t.Helper()
	text := regexp.MustCompile(`ecpjoin1\.\S+`).FindString(c.ecpctl(0, "", "join-tokens", "create", "machines", "--fleet", public))
	token, errToken := agentapi.ParseJoinToken(k.hide("a join token", text))
	key, errKey := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	envoyKey, errEnvoyKey := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(errToken, errKey, errEnvoyKey); err != nil {
		k.t.Fatal(err)
	}
	k.hide("the secret of a join token", base64.StdEncoding.EncodeToString(token.Secret))
	machine, err := token.Client(key)
	if err != nil {
		k.t.Fatal(err)
	}
	ctx, join := k.t.Context(), agentapi.JoinRequest{Secret: token.Secret, ID: "machine"}
	testkit.Eventually(k.t, "the machine has a certificate and a snapshot", func() error {
		_, errJoin := machine.Join(ctx, join)
		_, errCertificate := machine.Certificate(ctx, envoyKey.Public())
		_, _, errSnapshot := machine.Snapshot(ctx)
		return errors.Join(errJoin, errCertificate, errSnapshot)
	})
	c.ecpctl(0, "", "agents", "remove", join.ID)
	testkit.Until(k.t, "the token and the key are rejected", func() bool {
		_, errJoin := machine.Join(ctx, join)
		_, errSync := machine.Sync(ctx, agentapi.SyncRequest{})
		return agentapi.CodeOf(errJoin) == agentapi.CodeTokenUsed && agentapi.CodeOf(errSync) == agentapi.CodeNotEnrolled
	})
}

// refused sends requests that hold a password and are refused.
func (k *canary) refused(c *cluster) {
	k.t.Helper()
	const secret, change = "/tenants/default/secrets/x", "/tenants/default/fleets/" + public + "/changes"
	password := k.hide("a password in a refused request", "bad"+rand.Text())
	for _, r := range []struct{ method, path, header, value, body string }{
		{"PUT", secret, "", "", `{"generic_secret": {"secret": {"inline_string": "PASSWORD"}`},
		{"PUT", secret, "", "", `{"generic_secret": {"secret": {"inline_string": ["PASSWORD"]}}}`},
		{"PUT", secret, "", "", `{"generic_secret": {"PASSWORD": 1}}`},
		{"PUT", secret, "", "", `{"tls_certificate": {"certificate_chain": {"inline_string": "PASSWORD"}, "private_key": {"inline_string": "PASSWORD"}}}`},
		{"PUT", secret, "Content-Type", "application/yaml", "generic_secret: {secret: {inline_string: PASSWORD}"},
		{"POST", change, "", "", `{"upsert": [{"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret", "name": "x",
			"generic_secret": {"secret": {"inline_string": "PASSWORD"}}}]}`},
		{"POST", change, "", "", `{"upsert": [{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "x", "transport_socket": {"name": "tls",
			"typed_config": {"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
			"common_tls_context": {"tls_certificates": [{"private_key": {"inline_string": "PASSWORD"}, "password": {"inline_string": "PASSWORD"}}]}}}}]}`},
		{"GET", "/tenants", "Authorization", "Bearer PASSWORD", ""},
		{"GET", "/tenants", "Authorization", "Bearer ecp_ci_PASSWORD", ""},
		{"GET", "/tenants", "Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("ecp:"+password)), ""},
		{"GET", "/tenants?token=PASSWORD", "", "", ""},
		{"GET", "/ws", "Sec-WebSocket-Protocol", wire.BearerProtocol + "PASSWORD", ""},
	} {
		fill := func(text string) string { return strings.ReplaceAll(text, "PASSWORD", password) }
		for _, node := range c.urls {
			req, err := http.NewRequestWithContext(k.t.Context(), r.method, node+"/api/v1"+fill(r.path), strings.NewReader(fill(r.body)))
			if err != nil {
				k.t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			if r.header != "" {
				req.Header.Set(r.header, fill(r.value))
			}
			if status, answer, err := do(req); err != nil || status/100 != 4 {
				k.t.Errorf("%s %s %s: %d %s, %v", r.method, r.path, r.body, status, answer, err)
			}
		}
	}
}

// readAll reads everything that the API can be asked for, from every node.
func (k *canary) readAll(c *cluster) {
	k.t.Helper()
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := get(c.urls[0]+"/api/v1/openapi.json", &document); err != nil || len(document.Paths) == 0 {
		k.t.Fatal("the OpenAPI document lists nothing: ", err)
	}
	names := strings.NewReplacer("{tenant}", "default", "{fleet}", public, "{revision}", "1", "{type}", "listener", "{name}", "tls",
		"{secret}", "edge-tls", "{proxy}", "proxy")
	for path, methods := range document.Paths {
		if _, ok := methods["get"]; !ok || strings.HasSuffix(path, "/ws") {
			continue
		}
		if path = names.Replace(path); strings.HasSuffix(path, "/events") {
			path += "?since=0&follow=false"
		}
		for _, node := range c.urls {
			req, err := http.NewRequestWithContext(k.t.Context(), http.MethodGet, node+path, http.NoBody)
			if err != nil {
				k.t.Fatal(err)
			}
			if _, _, err := do(req); err != nil {
				k.t.Errorf("GET %s: %v", path, err)
			}
		}
	}
}

// searchAll searches the files and metrics of the nodes, the database, a backup and all answers.
func (k *canary) searchAll(c *cluster, backup string) {
	k.t.Helper()
	file := func(place, path string) {
		content, err := os.ReadFile(path)
		// A running node deletes each file of its audit spool once the database has the entries.
		if place == "the data" && errors.Is(err, fs.ErrNotExist) {
			return
		}
		if err != nil {
			k.t.Error(err)
		}
		k.search(place, path, content)
	}
	for i, o := range c.options {
		err := filepath.WalkDir(o.Dir, func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil || d.IsDir():
				return err
			case d.Name() == "node.log":
				file("the log", path)
			default:
				file("the data", path)
			}
			return nil
		})
		if err != nil {
			k.t.Error(err)
		}
		req, err := http.NewRequestWithContext(k.t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/metrics", c.nodes[i].Ports.Metrics), http.NoBody)
		if err != nil {
			k.t.Fatal(err)
		}
		_, metrics, err := do(req)
		if err != nil {
			k.t.Error(err)
		}
		k.search("the metrics", o.ID, []byte(metrics))
	}
	file("the backup", backup)
	k.mu.Lock()
	k.search("an answer", "REST", k.answers.Bytes())
	k.mu.Unlock()
	k.searchDatabase(c.database)
	for _, place := range []string{"the log", "the data", "the metrics", "the backup", "an answer", "the database"} {
		if !k.seen[place] {
			k.t.Errorf("%s does not even contain what is public: the search is blind", place)
		}
	}
}

// searchDatabase searches all rows of all tables.
func (k *canary) searchDatabase(database string) {
	k.t.Helper()
	db, err := pgx.Connect(k.t.Context(), database)
	if err != nil {
		k.t.Fatal(err)
	}
	defer db.Close(k.t.Context())
	rows, err := db.Query(k.t.Context(), `SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'`)
	if err != nil {
		k.t.Fatal(err)
	}
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		k.t.Fatal(err)
	}
	for _, table := range tables {
		var content bytes.Buffer
		if _, err := db.PgConn().CopyTo(k.t.Context(), &content, `COPY (SELECT * FROM `+pgx.Identifier{table}.Sanitize()+`) TO STDOUT`); err != nil {
			k.t.Error(err)
		}
		k.search("the database", table, content.Bytes())
	}
}
