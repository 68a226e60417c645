package main

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// Values that ecpctl cannot import from the state machine. A test compares them with the originals.
const (
	fleetResourceTypes = "listener route scoped_route virtual_host cluster runtime extension"
	allResourceTypes   = fleetResourceTypes + " endpoints secret"
	eventKinds         = `
		account_put agent_joined agent_removed archive_configured binding_deleted binding_put budget_set
		certificate_deleted certificate_failed certificate_put certificate_revoked cluster_initialized
		convergence_recorded endpoints_deleted endpoints_discovered endpoints_put fleet_deleted fleet_put
		invitation_redeemed issuer_deleted issuer_put join_token_put join_token_revoked leader_elected
		level_raised member_added member_demoted member_moved member_promoted member_removed
		proxy_collapsed proxy_connected proxy_crashed proxy_deleted proxy_disconnected proxy_recovered
		proxy_rejected read_only_set revision_created rollout_moved secret_deleted secret_put
		source_changed source_deleted source_put source_released state_restored tenant_deleted tenant_put
		token_put token_revoked`
)

// flagCompleters is indexed by "--flag", or by "command --flag" if the meaning depends on the command.
func (a *app) flagCompleters() map[string]completer {
	fleets, revisions := a.remote(fleetNames), a.remote(a.revisionNumbers)
	return map[string]completer{
		"--context": a.contextNames,
		"secrets put --context": func(l partialLine) []string {
			if l.flag("kubeconfig") != "" {
				return nil
			}
			return a.contextNames(l)
		},

		"--output":                   oneOf("table json yaml"),
		"cluster profile --node":     a.remote(nodeIDs),
		"--strategy":                 oneOf("prove canary zones now"),
		"--role":                     oneOf("viewer operator admin"),
		"--kind":                     oneOf(eventKinds),
		"--method":                   oneOf("GET HEAD POST PUT PATCH DELETE OPTIONS"),
		"--credential-scheme":        oneOf("Bearer Token Basic"),
		"get resources --type":       oneOf(fleetResourceTypes),
		"proxies retry --type":       oneOf(allResourceTypes),
		"proxies --status":           oneOf("connected disconnected rejected"),
		"reports metrics --group":    oneOf("fleet proxy"),
		"reports metrics --interval": oneOf("minute hour day"),
		"reports proxies --interval": oneOf("day month"),
		"--wait": func(l partialLine) []string {
			if l.cmd.Flag("strategy") == nil { // it does not wait for a rollout
				return nil
			}
			return []string{"verdict", "healthy"}
		},

		"--tenant":                a.remote(tenantNames),
		"context set --tenant":    nil, // the cluster in use is probably another one
		"--fleet":                 fleets,
		"--fleets":                fleets,
		"--proxy":                 a.remote(proxyIDs),
		"--secret":                a.remote(secretNames),
		"--issuer":                a.remote(issuerNames),
		"--revision":              revisions,
		"--expect-revision":       revisions,
		"rollback --to":           revisions,
		"endpoints diff --to":     a.remote(endpointVersions),
		"endpoints rollback --to": a.remote(endpointVersions),
		"secrets rollback --to":   a.remote(secretVersions),
	}
}

// argumentCompleters is indexed by command.
func (a *app) argumentCompleters() map[string]completer {
	all := map[string]completer{
		"diff":            leading(2, a.remote(a.revisionNumbers)),
		"cluster demote":  leading(-1, a.remote(nodeIDs)),
		"delete document": leading(-1, a.remote(a.documentIDs)),
		"delete resource": func(l partialLine) []string {
			if len(l.args) == 0 {
				return strings.Fields(fleetResourceTypes)
			}
			return leading(-1, a.remote(a.resourceNames))(l)
		},
	}
	first := func(complete completer, commands ...string) {
		for _, command := range commands {
			all[command] = leading(1, complete)
		}
	}
	first(a.contextNames, "context set", "context use", "context delete")
	first(a.remote(tenantNames), "get tenants", "create tenant", "delete tenant")
	first(a.remote(fleetNames), "get fleets", "create fleet", "delete fleet")
	first(a.remote(a.revisionNumbers), "get revisions")
	first(a.remote(a.resourceNames), "get resources")
	first(a.remote(a.documentIDs), "get documents")
	first(a.remote(proxyIDs), "proxies", "proxies config", "proxies retry", "delete proxy")
	first(a.remote(agentIDs), "agents get", "agents remove")
	first(a.remote(joinTokenNames), "join-tokens revoke")
	first(a.remote(serviceNames), "endpoints get", "endpoints put", "endpoints delete")
	first(a.remote(pastServiceNames), "endpoints history", "endpoints diff", "endpoints rollback")
	first(a.remote(sourceNames), "sources", "sources delete", "sources release")
	first(a.remote(secretNames), "secrets get", "secrets put", "secrets delete", "secrets history", "secrets rollback")
	first(a.remote(issuerNames), "issuers put", "issuers delete")
	first(a.remote(certificateNames), "certificates put", "certificates renew", "certificates delete")
	first(a.remote(bindingNames), "bindings put", "bindings delete")
	first(a.remote(tokenNames), "token revoke")
	first(oneOf("cpu heap goroutine"), "cluster profile")
	first(a.remote(nodeIDs), "cluster transfer", "cluster remove", "cluster drain", "cluster undrain", "cluster promote")
	return all
}

func oneOf(words string) completer {
	return func(partialLine) []string { return strings.Fields(words) }
}

// leading completes the first n arguments, or all if n is negative, without repeating a value.
func leading(n int, complete completer) completer {
	return func(l partialLine) []string {
		if n >= 0 && len(l.args) >= n {
			return nil
		}
		return slices.DeleteFunc(complete(l), func(v string) bool { return slices.Contains(l.args, valueName(v)) })
	}
}

func (a *app) contextNames(partialLine) []string {
	config, err := a.store.Load()
	if err != nil {
		return nil
	}
	var values []string
	for _, name := range config.Names() {
		values = append(values, candidate(name, config.Contexts[name].Server))
	}
	return values
}

// namesOf returns the candidates for all items of a list.
func namesOf[T any](items iter.Seq2[T, error], name func(T) string) ([]string, error) {
	var values []string
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		values = append(values, candidate(name(item), ""))
	}
	return values, nil
}

func tenantNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Tenants(ctx), func(x wire.Tenant) string { return x.Name })
}

func fleetNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Fleets(ctx), func(x wire.Fleet) string { return x.Name })
}

func proxyIDs(ctx context.Context, c *client.Client, l partialLine) ([]string, error) {
	q := client.ProxyQuery{Fleet: l.flag("fleet"), Search: l.prefix} // a tenant can have many thousands
	return namesOf(c.Proxies(ctx, q), func(x wire.Proxy) string { return x.ID })
}

func agentIDs(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Agents(ctx, ""), func(x wire.Agent) string { return x.ID })
}

func joinTokenNames(ctx context.Context, c *client.Client, l partialLine) ([]string, error) {
	return namesOf(c.JoinTokens(ctx, l.flag("fleet")), func(x wire.JoinToken) string { return x.Name })
}

func serviceNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.EndpointsOf(ctx), func(x wire.Endpoints) string { return x.Service })
}

// pastServiceNames includes deleted services, which a rollback can restore.
func pastServiceNames(ctx context.Context, c *client.Client, l partialLine) ([]string, error) {
	values, err := serviceNames(ctx, c, l)
	if err != nil {
		return nil, err
	}
	// Older nodes cannot list these.
	deleted, _ := namesOf(c.DeletedEndpoints(ctx), func(x wire.Endpoints) string { return x.Service })
	return append(values, deleted...), nil
}

func sourceNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Sources(ctx), func(x wire.Source) string { return x.Name })
}

func secretNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Secrets(ctx), func(x wire.Secret) string { return x.Name })
}

func issuerNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Issuers(ctx), func(x wire.Issuer) string { return x.Name })
}

func certificateNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Certificates(ctx), func(x wire.ManagedCertificate) string { return x.Name })
}

func bindingNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Bindings(ctx), func(x wire.Binding) string { return x.Name })
}

func tokenNames(ctx context.Context, c *client.Client, _ partialLine) ([]string, error) {
	return namesOf(c.Tokens(ctx), func(x wire.Token) string { return x.Name })
}

func nodeIDs(ctx context.Context, c *client.Client, _ partialLine) (values []string, err error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range cluster.Nodes {
		values = append(values, candidate(n.ID, ""))
	}
	return values, nil
}

// scope returns the fleet and the revision that the line selects. Without --fleet, which the user
// may add later, it assumes the tenant's only fleet.
func (a *app) scope(ctx context.Context, c *client.Client, l partialLine) (fleet string, revision uint64, err error) {
	revision, _ = strconv.ParseUint(l.flag("revision"), 10, 64) // 0 is the current revision
	if fleet = l.flag("fleet"); fleet == "" {
		fleet, err = a.onlyFleet(ctx, c)
	}
	return fleet, revision, err
}

func (a *app) revisionNumbers(ctx context.Context, c *client.Client, l partialLine) (values []string, err error) {
	fleet, _, err := a.scope(ctx, c, l)
	if err != nil {
		return nil, err
	}
	all, err := client.Collect(c.Revisions(ctx, fleet))
	for _, r := range all {
		values = append(values, candidate(strconv.FormatUint(r.Revision, 10), instant(r.At)+" "+r.By+prefixed(": ", r.Message)))
	}
	return values, err
}

func (a *app) resourceNames(ctx context.Context, c *client.Client, l partialLine) ([]string, error) {
	fleet, revision, err := a.scope(ctx, c, l)
	if err != nil {
		return nil, err
	}
	q := client.ResourceQuery{Type: l.flag("type"), Revision: revision}
	if len(l.args) > 0 { // delete resource TYPE NAME...
		q.Type = l.args[0]
	}
	return namesOf(c.Resources(ctx, fleet, q), func(x wire.Resource) string { return x.Name })
}

func (a *app) documentIDs(ctx context.Context, c *client.Client, l partialLine) ([]string, error) {
	fleet, revision, err := a.scope(ctx, c, l)
	if err != nil {
		return nil, err
	}
	return namesOf(c.Documents(ctx, fleet, revision), func(raw json.RawMessage) string {
		var o struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
		}
		if json.Unmarshal(raw, &o) != nil {
			return ""
		}
		return wire.DocumentID(o.Kind, o.Metadata.Namespace, o.Metadata.Name)
	})
}

func endpointVersions(ctx context.Context, c *client.Client, l partialLine) (values []string, err error) {
	if len(l.args) == 0 {
		return nil, nil
	}
	all, err := c.PastEndpoints(ctx, l.args[0])
	for _, v := range all {
		values = append(values, candidate(strconv.FormatUint(v.N, 10), instant(v.At)+" "+v.By))
	}
	return values, err
}

func secretVersions(ctx context.Context, c *client.Client, l partialLine) (values []string, err error) {
	if len(l.args) == 0 {
		return nil, nil
	}
	all, err := c.PastSecrets(ctx, l.args[0])
	for _, v := range all {
		values = append(values, candidate(strconv.FormatUint(v.N, 10), instant(v.At)+" "+v.By))
	}
	return values, err
}
