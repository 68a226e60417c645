package change

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// A rollout succeeds without a deleted secret, so that one site cannot block the others. A command
// whose own input needs the secret must still fail, even if it has changed nothing.

// secretPollInterval is the pause between two checks for a missing secret.
const secretPollInterval = time.Second

// Scope is the set of sites and objects in a command's input, named as in [wire.MissingSecret].
type Scope map[string]bool

// AddSite adds a site and its aliases. spec is nil for a deleted site, which needs nothing.
func (s Scope) AddSite(host string, spec *wire.SiteSpec) {
	if spec == nil {
		return
	}
	s[strings.ToLower(host)] = true
	for _, alias := range spec.Alias {
		s[strings.ToLower(alias)] = true
	}
}

// scope returns the plan's documents, resources, endpoints and secrets.
func (p *Plan) scope() Scope {
	s := Scope{}
	for _, d := range p.Documents {
		s[scopedDocument(d.Raw)] = true
	}
	for _, d := range p.Staged {
		s[scopedResource(d.Raw)] = true
	}
	for _, e := range p.Endpoints {
		s[envoyfile.TypeEndpoints+"/"+e.Name] = true
	}
	for _, secret := range p.Secrets {
		s[envoyfile.TypeSecret+"/"+secret.Name] = true
	}
	return s
}

// scopedDocument returns the name of a document in a [Scope].
func scopedDocument(raw json.RawMessage) string {
	var d struct {
		Kind     string
		Metadata struct{ Namespace, Name string }
	}
	_ = json.Unmarshal(raw, &d) // the API has accepted it
	if d.Kind == "XListenerSet" {
		d.Kind = "ListenerSet" // the API converts it
	}
	return wire.DocumentID(d.Kind, d.Metadata.Namespace, d.Metadata.Name)
}

// resourceHeader has the fields that identify an Envoy resource, or the wrapper around one.
type resourceHeader struct {
	Type        string          `json:"@type"`
	Name        string          `json:"name"`
	RouteConfig string          `json:"route_config"`
	Wrapped     *resourceHeader `json:"resource"`
}

// scopedResource returns the name of an Envoy resource in a [Scope].
func scopedResource(raw json.RawMessage) string {
	var r resourceHeader
	_ = json.Unmarshal(raw, &r) // the API has accepted it
	if r.Wrapped != nil {
		r.Type = r.Wrapped.Type
		r.Name = cmp.Or(r.Name, r.Wrapped.Name)
	}
	if r.RouteConfig != "" {
		r.Name = r.RouteConfig + "/" + r.Name
	}
	return "type.googleapis.com/" + path.Base(r.Type) + "/" + r.Name // the input may have any prefix
}

// missingSecrets returns the names of the missing secrets that the scope needs.
func (s Scope) missingSecrets(status *wire.FleetStatus) (names []string) {
	has := func(name string) bool { return s[name] }
	for _, secret := range status.MissingSecrets {
		if slices.ContainsFunc(secret.Sites, has) || slices.ContainsFunc(secret.Objects, has) {
			names = append(names, secret.Name)
		}
	}
	return names
}

// failForSecrets ends a wait that has timed out only because of missing secrets. It prints and returns
// the status without a revision, which has the proxies that wait for them.
func failForSecrets(ctx context.Context, env *cli.Env, c *client.Client, fleet string, names []string) (*wire.FleetStatus, error) {
	status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{})
	if err == nil { // the list is optional
		sayUnsynced(env, status)
	}
	err = fmt.Errorf("timed out: the proxies need secret %s, which does not exist or is restricted to other fleets\n"+
		`store it with "ecpctl secrets put", or use another secret`, cli.Clean(strings.Join(names, ", ")))
	return status, &cli.ExitError{Code: cli.ExitWait, Err: err}
}

// warnOfMissingSecrets names the secrets that a successful wait has ignored.
func warnOfMissingSecrets(env *cli.Env, s *wire.FleetStatus) {
	for _, secret := range s.MissingSecrets {
		env.Note(`warning: fleet %s needs secret %s, which is missing; see "ecpctl sites --fleet %[1]s%[3]s"`,
			cli.Clean(s.Fleet), cli.Clean(secret.Name), env.TenantFlag())
	}
}
