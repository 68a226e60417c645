package console

import (
	"embed"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// The paths that the gate serves itself.
const (
	openPath   = "/ecpctl/open"
	admitPath  = "/ecpctl/admit"
	scriptPath = "/ecpctl/session.js"
)

const (
	// pagePolicy is the Content Security Policy of the gate's own page.
	pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
	// maxCodeBytes is how much of a request for admission is read.
	maxCodeBytes = 256
)

//go:embed open.html session.js
var files embed.FS

// consoleFile matches the paths of the console's files, which nodes serve to anyone.
var consoleFile = regexp.MustCompile(`^/(console/\w[\w.-]*)?$`)

// gate decides which requests reach the cluster.
type gate struct {
	admissions *admissions
	// anonymous forwards a request without credentials, and authenticated with the user's.
	anonymous, authenticated http.Handler
	// firstPage is the console's address for a browser that has just been admitted.
	firstPage string
}

func newGate(o client.Options, browsers *admissions, firstPage string) *gate {
	nodes := newRelay(o)
	return &gate{
		admissions:    browsers,
		anonymous:     newProxy(nodes, hideFailure),
		authenticated: newProxy(&credentials{options: o, next: nodes}, explainFailure),
		firstPage:     firstPage,
	}
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case !isLoopbackName(r.Host):
		refuse(w, http.StatusForbidden, wire.CodeForbidden, "ecpctl console is available only at 127.0.0.1 or localhost")
	case isCrossOrigin(r):
		refuse(w, http.StatusForbidden, wire.CodeForbidden, "cross-origin requests are not allowed")
	case !strings.HasPrefix(r.URL.RequestURI(), "/"): // after the node's URL, it could name another host
		refuse(w, http.StatusBadRequest, wire.CodeInvalid, "the request's target must be a path")
	case reads && path == openPath:
		serveFile(w, "open.html", "text/html")
	case reads && path == scriptPath:
		serveFile(w, "session.js", "text/javascript")
	case r.Method == http.MethodPost && path == admitPath:
		g.admit(w, r)
	case reads && consoleFile.MatchString(path): // a browser cannot add its key when it loads a page
		g.anonymous.ServeHTTP(w, r)
	case g.admissions.admits(keyOf(r)):
		g.authenticated.ServeHTTP(w, r)
	default:
		refuse(w, http.StatusUnauthorized, wire.CodeUnauthenticated,
			"this browser has not opened a one-time URL of the ecpctl console that is now running")
	}
}

// isLoopbackName rules out DNS rebinding. Any port is allowed, because an SSH tunnel may change it.
func isLoopbackName(host string) bool {
	name := (&url.URL{Host: host}).Hostname()
	return slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, strings.ToLower(name))
}

// isCrossOrigin reports whether another page has made the browser send a request. That includes the
// pages on other ports of localhost. Following a link is harmless, because it sends no key.
func isCrossOrigin(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); origin != "" {
		return !strings.EqualFold(origin, "http://"+r.Host)
	}
	site := r.Header.Get("Sec-Fetch-Site")
	fromElsewhere := site == "cross-site" || site == "same-site"
	followsLink := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Dest") == "document"
	return fromElsewhere && !followsLink
}

// keyOf returns the bearer token of a request or of a WebSocket handshake, or "".
func keyOf(r *http.Request) string {
	if key, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return key
	}
	for offer := range strings.SplitSeq(r.Header.Get(headerProtocol), ",") {
		if key, ok := strings.CutPrefix(strings.TrimSpace(offer), wire.BearerProtocol); ok {
			return key
		}
	}
	return ""
}

func (g *gate) admit(w http.ResponseWriter, r *http.Request) {
	code, _ := io.ReadAll(io.LimitReader(r.Body, maxCodeBytes)) // a partial code is unknown
	key, err := g.admissions.redeem(string(code), keyOf(r))
	if err != nil {
		refuse(w, http.StatusForbidden, wire.CodeForbidden, err.Error())
		return
	}
	setHeaders(w, wire.MediaJSON)
	_ = json.NewEncoder(w).Encode(map[string]string{"key": key, "page": g.firstPage}) // the browser may be gone
}

func serveFile(w http.ResponseWriter, name, media string) {
	content, _ := files.ReadFile(name) // it is embedded
	setHeaders(w, media+"; charset=utf-8")
	_, _ = w.Write(content)
}

// refuse responds with an error in the format of the API.
func refuse(w http.ResponseWriter, status int, code wire.Code, detail string) {
	setHeaders(w, wire.MediaProblem)
	w.WriteHeader(status)
	problem := wire.Problem{Type: "about:blank", Title: http.StatusText(status), Status: status, Code: code, Detail: detail}
	_ = json.NewEncoder(w).Encode(problem) // the browser may be gone
}

func setHeaders(w http.ResponseWriter, contentType string) {
	header := w.Header()
	header.Set("Content-Type", contentType)
	header.Set("Content-Security-Policy", pagePolicy)
	header.Set("Cache-Control", "no-store")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("X-Content-Type-Options", "nosniff")
}
