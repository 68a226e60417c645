package httpsd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/internal/entries"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// maxRequest bounds how long a server may take to answer.
const maxRequest = 10 * time.Second

// Inventory is a server that lists targets.
type Inventory struct {
	registry.Target

	client *http.Client
	etag   string
}

// Open makes an Inventory. It connects to nothing yet.
func Open(t registry.Target) (*Inventory, error) {
	client, err := t.Client()
	if err != nil {
		return nil, err
	}
	return &Inventory{Target: t, client: client}, nil
}

// Follow implements registry.Registry. It asks again and again.
func (i *Inventory) Follow(ctx context.Context, tell func(...registry.Answer)) error {
	defer i.client.CloseIdleConnections()
	tick := time.NewTicker(time.Duration(i.Spec.GetEveryMs()) * time.Millisecond)
	defer tick.Stop()
	var groups []group
	resolvers := make([]entries.Resolver, len(i.Spec.GetServices()))
	for {
		now, err := i.ask(ctx)
		if err != nil {
			return err
		}
		if now != nil {
			groups = now
		}
		tell(i.answers(ctx, groups, resolvers)...) // also if it is the same list: names may have other addresses
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// group is an item of the list. Its values are untyped, so that a malformed one affects only the
// services that select the group.
type group struct {
	Targets any            `json:"targets"`
	Labels  map[string]any `json:"labels"`
}

// ask returns the list, nil if it is the same as before.
func (i *Inventory) ask(ctx context.Context) ([]group, error) {
	ctx, cancel := context.WithTimeout(ctx, maxRequest)
	defer cancel()
	address := i.Spec.GetAddress()
	if i.Spec.GetTrailingSlash() {
		address += "/"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("query the inventory: %w", err)
	}
	req.Header.Set("Accept", "application/json")
	if i.etag != "" {
		req.Header.Set("If-None-Match", i.etag)
	}
	authorization, err := i.Authorization()
	if err != nil {
		return nil, err
	}
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	resp, err := i.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("query the inventory: %w", registry.Steady(err))
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotModified:
		return nil, nil
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		return nil, fmt.Errorf("the inventory returned %s; redirects are not followed, so set the final URL", resp.Status)
	default:
		return nil, fmt.Errorf("the inventory returned %s", resp.Status)
	}
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read the inventory: %w", err)
	}
	groups, err := parse(raw)
	if err != nil {
		return nil, err
	}
	i.etag = resp.Header.Get("Etag")
	return groups, nil
}

// parse ignores malformed groups, unless no group has a list of targets. Its error never quotes the
// text, which may come from a server that the user cannot reach.
func parse(raw []byte) ([]group, error) {
	var groups []group
	err := json.Unmarshal(bytes.TrimPrefix(raw, []byte("\ufeff")), &groups) // continues after a type error
	usable := slices.ContainsFunc(groups, func(g group) bool { _, ok := g.Targets.([]any); return ok })
	if !usable && (err != nil || groups == nil || slices.ContainsFunc(groups, func(g group) bool { return g.Targets != nil })) {
		return nil, errors.New(`the inventory is not a JSON list such as [{"targets": ["10.0.0.1:80"], "labels": {"job": "web"}}]`)
	}
	return groups, nil
}

// answers returns the result for each service.
func (i *Inventory) answers(ctx context.Context, groups []group, resolvers []entries.Resolver) []registry.Answer {
	var hosts []string
	services := i.Spec.GetServices()
	targets, malformed := make([][]entries.Entry, len(services)), make([][]string, len(services))
	for n, service := range services {
		for _, g := range groups {
			if !matches(service, g.Labels) {
				continue
			}
			list, ok := g.Targets.([]any)
			if !ok && g.Targets != nil {
				malformed[n] = []string{`a group was skipped: its "targets" is not a list`}
			}
			placed := registry.Placed(i.Spec, service)
			placed.Region, placed.Zone = locality.Instance{Label: g.label}.Resolve(placed.Region, placed.Zone)
			for _, target := range list {
				host, port := parseTarget(fmt.Sprint(target))
				targets[n] = append(targets[n], entries.Entry{
					Endpoint: placed, Host: host, Port: cmp.Or(service.GetPort(), port),
				})
			}
		}
		hosts = append(hosts, entries.Hosts(targets[n])...)
	}
	known := registry.LookUp(ctx, hosts)
	out := make([]registry.Answer, len(services))
	for n, service := range services {
		out[n] = resolvers[n].Resolve(service.GetName(), targets[n], known)
		out[n].Notes = append(out[n].Notes, malformed[n]...)
	}
	return out
}

// label returns the value of a label, or "" if the group lacks it.
func (g group) label(key string) string {
	if g.Labels[key] == nil {
		return ""
	}
	return fmt.Sprint(g.Labels[key])
}

// matches reports whether targets with these labels belong to a service.
func matches(service *fsmpb.SourceService, labels map[string]any) bool {
	if len(service.GetWhere()) == 0 {
		return labels["job"] == service.GetName()
	}
	for _, want := range service.GetWhere() {
		if has, ok := labels[want.GetKey()]; !ok || fmt.Sprint(has) != want.GetValue() {
			return false
		}
	}
	return true
}

// parseTarget splits host:port. The port is empty if the target has none.
func parseTarget(text string) (host, port string) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return strings.Trim(text, "[]"), ""
	}
	return host, port
}
