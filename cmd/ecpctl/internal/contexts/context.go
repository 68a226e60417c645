// Package contexts stores ecpctl's named connections in a file in the user's configuration
// directory.
//
// Any number of processes and goroutines may use the file at once: [Store.Update] holds a lock and
// replaces the file atomically, so [Store.Load] needs no lock. A context's credentials belong to
// its servers; [Context.SetServer] and [Context.ActiveLogin] keep them from reaching any other.
package contexts

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/api/client"
)

// Config is the content of the file.
type Config struct {
	// Current is the name of the context that applies by default, or "" for none.
	Current  string              `yaml:"current-context,omitempty"`
	Contexts map[string]*Context `yaml:"contexts,omitempty"`
}

// Context describes how to connect to one cluster. Only Server is required.
type Context struct {
	// Server has the same form as --server: URL[,URL...].
	Server string `yaml:"server"`
	// CA and TokenFile are paths as written in the file; see [Store.Resolve].
	CA        string `yaml:"ca,omitempty"`
	Tenant    string `yaml:"tenant,omitempty"`
	TokenFile string `yaml:"token-file,omitempty"`
	// Fleet is the default of read-only commands.
	Fleet string `yaml:"fleet,omitempty"`
	// Login is used only if TokenFile is empty. Read it with [Context.ActiveLogin].
	Login *Login `yaml:"login,omitempty"`
}

// Login holds the tokens from signing in with an identity provider.
type Login struct {
	// Server is the context's Server at the time of the login.
	Server   string `yaml:"server"`
	Issuer   string `yaml:"issuer,omitempty"`
	ClientID string `yaml:"client-id,omitempty"`
	// Token is the bearer token for the control plane, valid until Expires.
	Token        string    `yaml:"token,omitempty"`
	Expires      time.Time `yaml:"expires,omitempty"`
	RefreshToken string    `yaml:"refresh-token,omitempty"`
	// RefreshAt is when to replace Token. Zero means at Expires.
	RefreshAt time.Time `yaml:"refresh-at,omitempty"`
}

// maxNameLength counts characters. As a repetition in validName, the limit would allocate 5 MB at
// every start of ecpctl.
const maxNameLength = 128

var validName = regexp.MustCompile(`^[\pL\pN][\pL\pN\pM._@:/-]*$`)

// CheckName returns an error unless name is valid for a new context. Valid names need no quoting
// in a shell and cannot be mistaken for a flag.
func CheckName(name string) error {
	if utf8.RuneCountInString(name) > maxNameLength || !validName.MatchString(name) {
		return fmt.Errorf("invalid context name %q: use up to %d letters, digits and . _ - @ : /, "+
			"starting with a letter or digit", name, maxNameLength)
	}
	return nil
}

// Names returns the names of the contexts, sorted.
func (c *Config) Names() []string {
	return slices.Sorted(maps.Keys(c.Contexts))
}

// Get returns a context, or an error that lists the existing ones.
func (c *Config) Get(name string) (*Context, error) {
	switch found := c.Contexts[name]; {
	case found != nil:
		return found, nil
	case len(c.Contexts) == 0:
		return nil, fmt.Errorf(`context %q does not exist; create it with "ecpctl context set"`, name)
	default:
		return nil, fmt.Errorf("context %q does not exist; the contexts are: %s", name, strings.Join(c.Names(), ", "))
	}
}

// SetServer changes the servers. If that adds a server, it also removes the credentials.
func (c *Context) SetServer(server string) {
	if !Includes(c.Server, server) {
		c.TokenFile, c.Login = "", nil
	}
	c.Server = server
}

// ActiveLogin returns the login, or nil if there is none or if someone has since added a server by
// editing the file.
func (c *Context) ActiveLogin() *Login {
	if c.Login == nil || !Includes(c.Login.Server, c.Server) {
		return nil
	}
	return c.Login
}

// Includes reports whether every server in the comma-separated list some is also in all.
func Includes(all, some string) bool {
	known := map[string]bool{}
	for server := range strings.SplitSeq(all, ",") {
		known[canonical(server)] = true
	}
	for server := range strings.SplitSeq(some, ",") {
		if !known[canonical(server)] {
			return false
		}
	}
	return true
}

// canonical returns the same string for different spellings of a server's URL.
func canonical(server string) string {
	base, err := client.ServerURL(server)
	if err != nil {
		return server
	}
	u, err := url.Parse(base)
	if err != nil {
		return server
	}
	u.Host = strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return strings.TrimRight(u.String(), "/")
}
