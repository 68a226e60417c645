package secret

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// challengePort is the port to which CAs send HTTP-01 challenges.
const challengePort = 80

// challengePaths are the paths at which authorities ask. A route with this expression is the one that answers them.
const challengePaths = `/[.]well-known/acme-challenge/[A-Za-z0-9_-]+`

// challengeRoute answers every challenge: the token from the path, and the thumbprint of the tenant's account. It must repeat
// nothing but these characters, since a stranger chooses the path.
const challengeRoute = `match:
  safe_regex: {regex: '` + challengePaths + `'}
direct_response:
  status: 200
  body_format:
    text_format_source:
      inline_string: '%CEL(re.extract(request.url_path, "^/[.]well-known/acme-challenge/([A-Za-z0-9_-]+)$", "\\1"))%.THUMBPRINT'
`

// lastWithout is the last minor version of Envoy that does not know body_format in a direct_response. There a filter answers that
// only this route switches on. Its names are ours: a fleet has it once.
const (
	lastWithout = 36
	luaFilter   = "answers-to-authorities"
	luaRoute    = `match:
  safe_regex: {regex: '` + challengePaths + `'}
direct_response: {status: 404}
typed_per_filter_config:
  ` + luaFilter + `:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute
    source_code:
      inline_string: |
        function envoy_on_request(request)
          local token = string.match(request:headers():get(":path"), "^/%.well%-known/acme%-challenge/([%w_-]+)")
          request:respond({[":status"] = "200", ["content-type"] = "text/plain"}, token .. ".THUMBPRINT")
        end
`
)

func certificatesRoute(env *cli.Env) *cobra.Command {
	f := &change.Flags{}
	var apply bool
	cmd := &cobra.Command{
		Use:   "route [--fleet FLEET --apply]",
		Short: "Print the HTTP-01 challenge route, or add it to a fleet",
		Long: `Print the route that responds to ACME HTTP-01 challenges. It must be the first route of every
virtual host that serves the certificates' domains on port 80, and also on port 443 if port 80
redirects there. The route requires Envoy 1.37 or later; with --apply, fleets with older versions
get an equivalent Lua filter.

With --apply, the route is added to a fleet as a normal revision, with all HTTP filters disabled for
that route, so that it needs no authentication. If require_tls would redirect the challenges, that
setting is replaced by an equivalent redirect after the route. The command reports any remaining
problems, such as domains that no plaintext listener serves. Run the command again after you add
virtual hosts or filters.

Gateway API documents get the route automatically. For them, --apply only brings the route up to
date, which is needed after you change a certificate's names.`,
		Example: `  ecpctl certificates route
  ecpctl certificates route --fleet edge --apply --wait`,
		Args: cli.NoArguments,
	}
	expect := change.AddFlags(cmd, f)
	change.AddProbeFlag(cmd, f)
	cmd.Flags().BoolVar(&apply, "apply", false, "add the route to the fleet")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		switch {
		case !apply && f.Fleet != "":
			return cli.Misuse("--fleet requires --apply")
		case f.DryRun && f.Wait.On:
			return cli.Misuse("specify either --dry-run or --wait, not both")
		}
		if cmd.Flags().Changed("expect-revision") {
			f.Expect = expect
		}
		if apply {
			if err := env.FleetToChange(cmd.Context(), c, &f.Fleet); err != nil {
				return err
			}
			return applyChallengeRoute(cmd.Context(), env, c, f)
		}
		route, err := challengeRouteOf(cmd.Context(), c, challengeRoute)
		if err != nil {
			return err
		}
		if env.WantsTable() {
			_, err := env.Out.Write(route)
			return err
		}
		var shown cli.Object
		if err := yaml.Unmarshal(route, &shown); err != nil {
			return err
		}
		return env.Show(shown, nil)
	})
	return cmd
}

// challengeRouteOf returns the route with the thumbprint of the tenant's account, as YAML.
func challengeRouteOf(ctx context.Context, c *client.Client, route string) ([]byte, error) {
	for issuer, err := range c.Issuers(ctx) {
		if err != nil {
			return nil, err
		}
		return []byte(strings.Replace(route, "THUMBPRINT", issuer.Thumbprint, 1)), nil
	}
	return nil, fmt.Errorf(`tenant %s has no issuer, and therefore no ACME account; create one with "ecpctl issuers put"`, c.Tenant())
}

// namesOverHTTP returns the names of the tenant's certificates that use HTTP-01, by certificate.
func namesOverHTTP(ctx context.Context, c *client.Client) (map[string][]string, error) {
	names, needsNoRoute := map[string][]string{}, map[string]bool{}
	for issuer, err := range c.Issuers(ctx) {
		if err != nil {
			return nil, err
		}
		needsNoRoute[issuer.Name] = issuer.DNS != nil || issuer.Local != nil
	}
	for x, err := range c.Certificates(ctx) {
		if err != nil {
			return nil, err
		}
		if !needsNoRoute[x.Issuer] {
			names[x.Name] = x.Names
		}
	}
	return names, nil
}

// applyChallengeRoute puts the route first into each virtual host of a fleet that serves a name of the tenant's certificates.
func applyChallengeRoute(ctx context.Context, env *cli.Env, c *client.Client, f *change.Flags) error {
	bySecret, err := namesOverHTTP(ctx, c)
	if err != nil {
		return err
	}
	names := slices.Concat(slices.Collect(maps.Values(bySecret))...)
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) == 0 {
		return fmt.Errorf(`tenant %s has no certificate that uses HTTP-01 challenges; order one with "ecpctl certificates put"`, c.Tenant())
	}
	fleet, err := c.GetFleet(ctx, f.Fleet)
	if err != nil {
		return err
	}
	old, err := hasOldEnvoys(ctx, c, f.Fleet)
	if err != nil {
		return err
	}
	form := challengeRoute
	if old {
		form = luaRoute
	}
	route, err := challengeRouteOf(ctx, c, form)
	if err != nil {
		return err
	}
	if f.Expect == nil { // nobody else's change is undone
		f.Expect = &fleet.Revision
	}
	r := &fleetRoutes{configs: map[string]*routeConfig{}, lua: old}
	if err := r.read(ctx, c, f.Fleet, fleet.Revision); err != nil {
		return err
	}
	p, served, err := r.plan(names, route)
	if err != nil {
		return err
	}
	env.Advise(r.notices)
	switch {
	case f.HasChangeSet(p):
	case len(served) > 0:
		return fmt.Errorf("the challenge route cannot be added to any virtual host in fleet %s; nothing was written", f.Fleet)
	default:
		return fmt.Errorf("no virtual host in fleet %s serves %s", f.Fleet, strings.Join(names, ", "))
	}
	for _, secret := range r.generatedSecrets {
		for _, name := range bySecret[secret] {
			served[name] = append(served[name], r.generatedPorts...)
		}
	}
	for _, name := range names {
		warnOfPorts(env, f.Fleet, name, served[name])
	}
	if f.Message == "" {
		f.Message = "route that answers authorities"
	}
	return change.Submit(ctx, env, c, f, p)
}

// warnOfPorts warns if port 80 is not among those on which a fleet serves a name without TLS.
func warnOfPorts(env *cli.Env, fleet, name string, ports []int) {
	switch {
	case slices.Contains(ports, challengePort):
	case len(ports) == 0:
		env.Note("warning: %s: no listener in fleet %s serves this domain without TLS, "+
			"but the CA sends HTTP-01 challenges to port 80", cli.Clean(name), fleet)
	default:
		env.Note("warning: %s: fleet %s serves this domain without TLS on port %d; "+
			"the CA sends HTTP-01 challenges to port 80, which must be forwarded to that port", cli.Clean(name), fleet, ports[0])
	}
}

// hasOldEnvoys reports whether a fleet has connected proxies that would reject the route in its usual form.
func hasOldEnvoys(ctx context.Context, c *client.Client, fleet string) (bool, error) {
	for p, err := range c.Proxies(ctx, client.ProxyQuery{Fleet: fleet, Status: wire.StatusConnected}) {
		if err != nil {
			return false, err
		}
		if minor, ok := strings.CutPrefix(p.Build, "envoy/1."); ok {
			text, _, _ := strings.Cut(minor, ".")
			if n, err := strconv.Atoi(text); err == nil && n <= lastWithout {
				return true, nil
			}
		}
	}
	return false, nil
}

// fleetRoutes are the virtual hosts of a fleet, and the listeners that use them.
type fleetRoutes struct {
	lua  bool // the route needs the Lua filter
	docs []*routeDoc
	// configs are the RouteConfigurations by name.
	configs map[string]*routeConfig
	inline  []*routeConfig
	notices []wire.FieldError

	// hasDocuments is true if some resources are generated. The node adds the route to those, on
	// generatedPorts and for the certificates in generatedSecrets.
	hasDocuments     bool
	generatedPorts   []int
	generatedSecrets []string
}

// routeDoc is a resource that may have virtual hosts.
type routeDoc struct {
	message cli.Object
	origin  string
	changed bool
}

// routeConfig is a route configuration, in a listener or on its own.
type routeConfig struct {
	of     *routeDoc
	config cli.Object
	// plain are the ports of listeners that use it without TLS.
	plain []int
	// https is set if a listener uses it with TLS on port 443, without client certificates.
	https bool
	// filters are the names of the HTTP filters before the router.
	filters []string
	// guards describe the network filters that may refuse a CA's plaintext connection.
	guards []string
	users  []routeUser
}

// routeUser is a connection manager that uses a route configuration.
type routeUser struct {
	of      *routeDoc
	manager cli.Object
}

// addLua puts the filter that answers authorities before all others. It is off, but for the route that switches it on.
func (u routeUser) addLua() {
	filters, _ := u.manager["http_filters"].([]any)
	if slices.ContainsFunc(filters, func(f any) bool { return cli.AsString(cli.Field(f, "name")) == luaFilter }) {
		return
	}
	u.manager["http_filters"] = append([]any{cli.Object{
		"name": luaFilter, "disabled": true,
		"typed_config": cli.Object{"@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua"},
	}}, filters...)
	u.of.changed = true
}

func (r *fleetRoutes) read(ctx context.Context, c *client.Client, fleet string, revision uint64) error {
	if revision > 0 {
		documents, err := cli.CollectUpTo(c.Documents(ctx, fleet, revision), 1)
		if err != nil {
			return err
		}
		r.hasDocuments = len(documents) > 0
	}
	var listeners []*routeDoc
	for _, kind := range []string{"listener", "route"} {
		for x, err := range c.Resources(ctx, fleet, client.ResourceQuery{Type: kind, Revision: revision}) {
			if err != nil {
				return err
			}
			doc := &routeDoc{origin: kind + " " + x.Name}
			numbers := json.NewDecoder(bytes.NewReader(x.Resource))
			numbers.UseNumber()
			if err := numbers.Decode(&doc.message); err != nil {
				return fmt.Errorf("%s: %w", doc.origin, err)
			}
			if r.hasDocuments && strings.HasPrefix(x.Name, xdscluster.GeneratedPrefix) {
				r.readGenerated(doc.message)
				continue
			}
			r.docs = append(r.docs, doc)
			if kind == "route" {
				r.configs[x.Name] = &routeConfig{of: doc, config: doc.message}
			} else {
				listeners = append(listeners, doc)
			}
		}
	}
	for _, l := range listeners {
		r.listener(l)
	}
	return nil
}

// portAndChains returns the port of a listener and its filter chains. The last chain may be nil.
func portAndChains(listener cli.Object) (port int, chains []any) {
	if n, ok := cli.Field(listener, "address", "socket_address", "port_value").(json.Number); ok {
		port, _ = strconv.Atoi(n.String())
	}
	chains, _ = listener["filter_chains"].([]any)
	return port, append(slices.Clone(chains), listener["default_filter_chain"])
}

// readGenerated notes a generated listener's plain HTTP port or its certificates.
func (r *fleetRoutes) readGenerated(resource cli.Object) {
	port, chains := portAndChains(resource)
	for _, chain := range chains {
		socket := cli.Field(chain, "transport_socket")
		secrets, _ := cli.Field(socket, "typed_config", "common_tls_context", "tls_certificate_sds_secret_configs").([]any)
		for _, secret := range secrets {
			r.generatedSecrets = append(r.generatedSecrets, cli.AsString(cli.Field(secret, "name")))
		}
		filters, _ := cli.Field(chain, "filters").([]any)
		if socket == nil && slices.ContainsFunc(filters, func(f any) bool { return cli.Field(f, "typed_config", "rds") != nil }) {
			r.generatedPorts = append(r.generatedPorts, port)
		}
	}
}

// listener notes which route configurations a listener uses.
func (r *fleetRoutes) listener(l *routeDoc) {
	port, chains := portAndChains(l.message)
	for _, chain := range chains {
		filters, _ := cli.Field(chain, "filters").([]any)
		for _, filter := range filters {
			manager, _ := cli.Field(filter, "typed_config").(cli.Object)
			config := r.configs[cli.AsString(cli.Field(manager, "rds", "route_config_name"))]
			if own, ok := manager["route_config"].(cli.Object); ok {
				config = &routeConfig{of: l, config: own}
				r.inline = append(r.inline, config)
			}
			if config == nil {
				continue
			}
			if socket := cli.Field(chain, "transport_socket"); socket == nil {
				config.plain = append(config.plain, port)
				config.guards = append(config.guards, networkGuards(l, filters)...)
			} else if port == 443 && cli.Field(socket, "typed_config", "require_client_certificate") != true {
				config.https = true
			}
			config.filters = append(config.filters, httpFilters(manager)...)
			config.users = append(config.users, routeUser{l, manager})
		}
	}
}

// plan puts a route first into each virtual host that serves one of the names. served has the ports at which each name is served
// without TLS.
func (r *fleetRoutes) plan(names []string, route []byte) (p *change.Plan, served map[string][]int, err error) {
	served = map[string][]int{}
	var configs []*routeConfig
	for _, name := range slices.Sorted(maps.Keys(r.configs)) {
		configs = append(configs, r.configs[name])
	}
	configs = append(configs, r.inline...)
	for _, config := range configs {
		hosts, _ := config.config["virtual_hosts"].([]any)
		chosen := map[int][]string{}
		for _, name := range names {
			if i := hostFor(hosts, name); i >= 0 {
				chosen[i] = append(chosen[i], name)
				served[name] = append(served[name], config.plain...)
			}
		}
		for _, i := range slices.Sorted(maps.Keys(chosen)) {
			var own cli.Object
			if err := yaml.Unmarshal(route, &own); err != nil {
				return nil, nil, err
			}
			host, _ := hosts[i].(cli.Object)
			r.addRoute(config, host, own, servedOverHTTPS(configs, chosen[i]))
		}
	}
	p = &change.Plan{Refresh: r.hasDocuments}
	var errs []error
	for _, doc := range r.docs {
		if doc.changed {
			raw, err := json.Marshal(doc.message)
			p.Staged = append(p.Staged, manifest.Document{Raw: raw, Origin: manifest.Generated(doc.origin)})
			errs = append(errs, err)
		}
	}
	return p, served, errors.Join(errs...)
}

// addRoute makes route the first route of a virtual host, and clears its way. https is whether a CA
// would find the route after a redirect to HTTPS.
func (r *fleetRoutes) addRoute(config *routeConfig, host, route cli.Object, https bool) {
	if host["matcher"] != nil {
		r.notice(config, host, `uses a matcher instead of routes, so the challenge route cannot be added; `+
			`add it to the matcher yourself ("ecpctl certificates route" prints it), or use DNS-01`)
		return
	}
	disableFilters(route, config.filters)
	for _, user := range config.users {
		if r.lua {
			user.addLua()
		}
	}
	others, _ := host["routes"].([]any)
	others = slices.DeleteFunc(slices.Clone(others), func(r any) bool { return cli.AsString(cli.Field(r, "match", "safe_regex", "regex")) == challengePaths })
	if len(config.plain) > 0 && !https {
		others = r.replaceRequireTLS(config, host, others)
	}
	for _, guard := range config.guards {
		r.notice(config, host, "is behind "+guard+", which must admit the CA's connections; otherwise use DNS-01")
	}
	host["routes"] = append([]any{route}, others...)
	config.of.changed = true
}

// hostFor returns the index of the virtual host that Envoy chooses for a name, or -1.
func hostFor(hosts []any, name string) int {
	found, best := -1, names.NoMatch
	for i, host := range hosts {
		domains, _ := cli.Field(host, "domains").([]any)
		for _, domain := range domains {
			if rank := names.DomainRank(strings.ToLower(cli.AsString(domain)), name); rank > best {
				found, best = i, rank
			}
		}
	}
	return found
}
