package impact

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/revision"
)

// onlyAddsSites reports whether a change only inserts generated filter chains and virtual hosts, for exact
// names that no host has matched before. No HTTP request can then move or lose anything.
func onlyAddsSites(before, after *fsm.Revision, changes []*fsmpb.Change) bool {
	var added [][]byte
	for _, change := range changes {
		from, _ := before.Resource(change.GetTypeUrl(), change.GetName())
		to, _ := after.Resource(change.GetTypeUrl(), change.GetName())
		if to == nil || !after.IsGenerated(change.GetName()) {
			return false
		}
		domains, ok := insertedNames(from, to)
		if !ok {
			return false
		}
		added = append(added, domains...)
	}
	served := servedDomains(before)
	return !slices.ContainsFunc(added, func(domain []byte) bool {
		_, wasServed := served.Find(names.Site(string(domain)))
		return wasServed || bytes.ContainsRune(domain, '*')
	})
}

// insertedNames returns the domains or server names that a route configuration or a listener has gained.
// It reports false if anything else has changed. from is nil for a new resource.
func insertedNames(from, to *fsmpb.Resource) (inserted [][]byte, ok bool) {
	old, now := from.GetBody(), to.GetBody()
	switch to.GetTypeUrl() {
	case fsm.TypeRoute:
		hosts, ok := insertedItems(old, now, encoded.TableHosts)
		for _, body := range hosts {
			host := revision.Host{Body: body, Generated: true}
			if from != nil || !host.IsRepetition() {
				inserted = slices.AppendSeq(inserted, host.Domains())
			}
		}
		return inserted, ok && (from == nil || bytes.Equal(revision.TableSettings(old), revision.TableSettings(now)))
	case fsm.TypeListener:
		chains, ok := insertedItems(old, now, encoded.ListenerChains)
		for _, chain := range chains {
			serverNames := encoded.All(chain, encoded.ChainMatch, encoded.MatchServerNames)
			ok = ok && (len(serverNames) > 0 || encoded.Text(chain, encoded.ChainName) == xdscluster.Witness)
			inserted = append(inserted, serverNames...)
		}
		return inserted, ok && bytes.Equal(encoded.Without(old, encoded.ListenerChains), encoded.Without(now, encoded.ListenerChains))
	}
	return nil, false
}

// insertedItems returns the items that a repeated field has gained, and whether it has kept all others
// in their order.
func insertedItems(old, now []byte, field protowire.Number) (inserted [][]byte, ok bool) {
	remaining := encoded.All(old, field)
	for item := range encoded.Values(now, field) {
		if len(remaining) > 0 && bytes.Equal(item, remaining[0]) {
			remaining = remaining[1:]
		} else {
			inserted = append(inserted, item)
		}
	}
	return inserted, len(remaining) == 0
}

// servedDomains returns the domains of all virtual hosts that may serve or protect a request.
func servedDomains(rev *fsm.Revision) *names.Domains[struct{}] {
	domains := &names.Domains[struct{}]{}
	for _, url := range revision.HostTypes() {
		for res := range rev.Resources(url) {
			for _, host := range revision.StoredHosts(res) {
				if host.IsPlaceholder() || host.Generated && host.IsRepetition() {
					continue
				}
				for domain := range host.Domains() {
					domains.Add(names.Site(string(domain)), struct{}{})
				}
			}
		}
	}
	return domains
}
