package gateway

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// join puts the results of the root and the parts together. It returns nil if they contradict each other, or
// if the fleet is close to a limit.
func (t *Translator) join(in Input, l *layout, root *Result, r *role) *Result {
	results := []*Result{root}
	details := map[int]*details{inRoot: root.details[inRoot]}
	for i, p := range t.parts {
		if p != nil {
			results = append(results, p.result)
			details[i] = p.result.details[inRoot]
		}
	}
	resources, repeatedBytes := t.joinResources(results, r)
	total := r.total()
	total.size -= repeatedBytes
	if resources == nil || total.isNearLimit(resources) {
		return nil
	}

	out := &Result{
		Resources: resources,
		Inputs:    root.Inputs,
		Usage:     float64(total.size) / maxGeneratedBytes,
		Endpoints: map[string]Location{},

		layout:        l,
		details:       details,
		lackedSecrets: root.lackedSecrets,
	}
	out.Inputs.OidcProviders = neededProviders(in)
	for _, x := range results {
		out.Problems = append(out.Problems, x.Problems...)
		out.Certificates = append(out.Certificates, x.Certificates...)
		out.Newer = append(out.Newer, x.Newer...)
		for service, at := range x.Endpoints {
			first, seen := out.Endpoints[service]
			if !seen || isBuiltBefore(in.Documents[l.positions[at.Document]], in.Documents[l.positions[first.Document]]) {
				out.Endpoints[service] = at
			}
		}
	}
	out.sortFindings()
	return out
}

// total returns the counts of the whole fleet. Some are too high, because parts repeat shared work.
func (r *role) total() summary {
	total := r.summary
	for _, s := range r.parts {
		total.size += s.size
		total.policyBytes += s.policyBytes
		total.retryBytes += s.retryBytes
		total.hostnames += s.hostnames
		total.shadows += s.shadows
		total.largestPending = max(total.largestPending, s.largestPending)
	}
	return total
}

// isNearLimit reports whether a limit could affect the translation of the whole fleet.
func (s *summary) isNearLimit(resources []*fsmpb.Resource) bool {
	references := 0
	for _, res := range resources {
		references += len(res.GetReferences())
	}
	return s.size+max(s.retryBytes, s.largestPending) > maxGeneratedBytes ||
		s.policyBytes > s.size ||
		references > maxReferences ||
		s.hostnames > maxAttachments ||
		s.shadows >= maxShadows
}

// isBuiltBefore reports whether the builder processes one document before another.
func isBuiltBefore(x, y *document.Document) bool {
	byKind := 0
	if kindOf(x.ID) != kindOf(y.ID) {
		processors := new(builder).processors()
		position := func(doc *document.Document) int {
			return slices.IndexFunc(processors, func(p processor) bool { return p.kind == kindOf(doc.ID) })
		}
		byKind = cmp.Compare(position(x), position(y))
	}
	return cmp.Or(byKind, cmp.Compare(created(x.Object), created(y.Object)), strings.Compare(x.ID, y.ID)) < 0
}

// joinedResource is the one resource for several with the same name.
type joinedResource struct {
	// resource is nil if they contradict each other.
	resource *fsmpb.Resource
	// repeatedBytes have been charged more than once.
	repeatedBytes int
}

// joinResources returns the resources of the whole fleet, or nil. The first result is the root's.
func (t *Translator) joinResources(results []*Result, r *role) (resources []*fsmpb.Resource, repeatedBytes int) {
	isHTTPTable := map[string]bool{}
	for key := range r.summary.ports {
		isHTTPTable[key.resourceName()] = true
	}
	t.joined.begin()
	all := mergeResources(results)
	resources = make([]*fsmpb.Resource, 0, len(all))
	for len(all) > 0 {
		n := 1
		for n < len(all) && compareResources(all[0], all[n]) == 0 {
			n++
		}
		var joined joinedResource
		switch pieces := all[:n]; {
		case n == 1:
			joined.resource = pieces[0]
		case pieces[0].GetTypeUrl() == fsm.TypeListener:
			joined = t.joinCached(pieces, joinListener)
		case pieces[0].GetTypeUrl() == fsm.TypeRoute && isHTTPTable[pieces[0].GetName()]:
			joined = t.joinCached(pieces, joinTable)
		default:
			joined = joinCopies(pieces)
		}
		if joined.resource == nil {
			return nil, 0
		}
		resources = append(resources, joined.resource)
		repeatedBytes += joined.repeatedBytes
		all = all[n:]
	}
	return resources, repeatedBytes
}

// mergeResources returns the resources of all results in order. Those with the same name keep the order of
// their results.
func mergeResources(results []*Result) []*fsmpb.Resource {
	if len(results) == 1 {
		return results[0].Resources
	}
	x := mergeResources(results[:len(results)/2])
	y := mergeResources(results[len(results)/2:])
	out := make([]*fsmpb.Resource, 0, len(x)+len(y))
	for len(x) > 0 && len(y) > 0 {
		if compareResources(x[0], y[0]) <= 0 {
			out, x = append(out, x[0]), x[1:]
		} else {
			out, y = append(out, y[0]), y[1:]
		}
	}
	return append(append(out, x...), y...)
}

// joinCopies handles a resource that several parts need, such as the cluster of a shared Service.
func joinCopies(pieces []*fsmpb.Resource) joinedResource {
	first := pieces[0]
	if slices.ContainsFunc(pieces, func(res *fsmpb.Resource) bool { return !bytes.Equal(res.GetHash(), first.GetHash()) }) {
		return joinedResource{}
	}
	if name := first.GetName(); name == unavailableClusterName || name == xdscluster.RequestLog { // they are not charged
		return joinedResource{resource: first}
	}
	return joinedResource{first, (len(pieces) - 1) * len(first.GetBody())}
}

// joinCached spares the work for the large resources that a change leaves alone.
func (t *Translator) joinCached(pieces []*fsmpb.Resource, join func([]*fsmpb.Resource) joinedResource) joinedResource {
	key := pieces[0].GetTypeUrl() + " " + pieces[0].GetName()
	cached, _ := t.joined.get(key, func(string) (*cachedJoin, error) { return &cachedJoin{}, nil })
	if !slices.EqualFunc(cached.pieces, pieces, isSamePiece) {
		cached.joinedResource = join(pieces)
	}
	cached.pieces = slices.Clone(pieces)
	return cached.joinedResource
}

// cachedJoin has the last pieces of a resource, and their result.
type cachedJoin struct {
	joinedResource
	pieces []*fsmpb.Resource
}

// isSamePiece also compares the references, because a rule that does not forward has no bytes for them.
func isSamePiece(x, y *fsmpb.Resource) bool {
	return x == y || bytes.Equal(x.GetHash(), y.GetHash()) && slices.EqualFunc(x.GetReferences(), y.GetReferences(), isSameReference)
}

func isSameReference(x, y *fsmpb.Reference) bool { return compareReferences(x, y) == 0 }

// joinListener joins the filter chains of a TLS port, in the order of [generator.filterChains].
func joinListener(pieces []*fsmpb.Resource) joinedResource {
	settings := encoded.Without(pieces[0].GetBody(), encoded.ListenerChains)
	for _, res := range pieces {
		if !bytes.Equal(encoded.Without(res.GetBody(), encoded.ListenerChains), settings) {
			return joinedResource{}
		}
	}
	return joinItems(pieces, encoded.ListenerChains, func(chain []byte) []byte {
		if name := encoded.Last(chain, encoded.ChainName); string(name) != xdscluster.Witness {
			return name
		}
		return nil
	})
}

// joinTable joins the virtual hosts of an HTTP port, in the order of [generator.addHTTPRoutes]. The settings are
// those of the root, which knows the needs of all hosts.
func joinTable(pieces []*fsmpb.Resource) joinedResource {
	return joinItems(pieces, encoded.TableHosts, func(host []byte) []byte {
		domain := encoded.Last(host, encoded.HostDomains)
		onlyHasChallenges := string(domain) != anyHost && generated.PortSite(encoded.Text(host, encoded.HostName)) != ""
		if onlyHasChallenges {
			return []byte{0xff}
		}
		return domain
	})
}

// joinItems returns the first piece with the items of one field from all pieces, sorted by a key.
func joinItems(pieces []*fsmpb.Resource, field protowire.Number, keyOf func([]byte) []byte) (out joinedResource) {
	type item struct{ key, value []byte }
	var items []item
	var references []*fsmpb.Reference
	size := 0
	for _, res := range pieces {
		for value := range encoded.Values(res.GetBody(), field) {
			items = append(items, item{keyOf(value), value})
		}
		references = append(references, res.GetReferences()...)
		size += len(res.GetBody())
	}
	slices.SortFunc(items, func(x, y item) int { return bytes.Compare(x.key, y.key) })
	slices.SortFunc(references, compareReferences)
	references = slices.CompactFunc(references, isSameReference)

	first := pieces[0]
	body := make([]byte, 0, size)
	var tail []byte
	for number, setting := range encoded.Fields(first.GetBody()) {
		if number < field {
			body = append(body, setting...)
		} else if number > field {
			tail = append(tail, setting...)
		}
	}
	for i, x := range items {
		switch {
		case i == 0 || !bytes.Equal(x.key, items[i-1].key):
			body = encoded.Append(body, field, x.value)
		case bytes.Equal(x.value, items[i-1].value): // the witness
			out.repeatedBytes += len(x.value)
		default:
			return joinedResource{}
		}
	}
	out.resource = newResource(first.GetTypeUrl(), first.GetName(), append(body, tail...), newUsage())
	out.resource.References = references
	out.resource.Binds = first.GetBinds()
	return out
}
