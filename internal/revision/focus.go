package revision

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Focus leaves out the sites that a change cannot affect, so that comparing two revisions decodes only
// the others. A nil Focus omits nothing. A Focus is immutable.
//
// The focus on a change omits a site with all its filter chains and virtual hosts, or not at all. Such a site:
//
//   - has an exact name, and only generated virtual hosts, which serve no other name;
//   - has only chains that route HTTP for this name alone, and lead to no other site;
//   - has the same virtual hosts, behind the same chains and table settings, in both revisions;
//   - contains the name of no changed cluster in any of these, unless the focus is only on routing.
//
// Wildcards are never omitted, so the requests of the remaining sites move as in the whole revisions.
type Focus struct {
	// kept has the names that are not omitted, including wildcards.
	kept map[string]bool
	// hosts has the generated virtual hosts of the earlier revision, in the order of a Reader.
	hosts []siteHost
}

// siteHost is a generated virtual host that serves one site.
type siteHost struct {
	site string
	body []byte
}

// FocusOnSites returns a focus for reading some sites of any revision. It omits the generated chains and
// virtual hosts that are for one other exact name, and promises nothing about them.
func FocusOnSites(sites ...string) *Focus {
	return (&Focus{kept: map[string]bool{}}).With(sites)
}

// Omits reports whether a site, which is a result of [Host.Site], is left out.
func (f *Focus) Omits(site string) bool {
	return f != nil && !f.kept[site] && isExactName(site)
}

func isExactName(site string) bool {
	return site != "" && site[0] != ':' && !strings.Contains(site, "*")
}

// Omitted yields the virtual hosts that are left out with their sites, in the order of a [Reader].
func (f *Focus) Omitted() iter.Seq2[string, Host] {
	return func(yield func(string, Host) bool) {
		if f == nil {
			return
		}
		for _, h := range f.hosts {
			if f.Omits(h.site) && !yield(h.site, Host{Body: h.body, Generated: true}) {
				return
			}
		}
	}
}

// With returns a focus that keeps some more sites.
func (f *Focus) With(sites []string) *Focus {
	wider := &Focus{kept: maps.Clone(f.kept), hosts: f.hosts}
	for _, site := range sites {
		wider.kept[site] = true
	}
	return wider
}

// WithFocus makes the reader skip the omitted sites, and returns it. The focus may be nil. One from
// [FocusOn] must have been made for the reader's revision.
func (r *Reader) WithFocus(f *Focus) *Reader {
	r.focus = f
	return r
}

// SkipChains makes the reader leave out the generated chains with one server name, in lower case, for
// which skip returns true. Each must be an entrance of its own. Its name still counts for
// [Host.IsRepetition].
func (r *Reader) SkipChains(skip func(listener, serverName string) bool) { r.skipsChain = skip }

// omitsHost reports whether a generated virtual host is left out.
func (f *Focus) omitsHost(body []byte) bool {
	if f == nil {
		return false
	}
	for domain := range encoded.Values(body, encoded.HostDomains) {
		if !f.Omits(names.Site(string(domain))) {
			return false
		}
	}
	return !isMisdirected(body) && !isOfPortSite(body)
}

// isMisdirected reports whether a generated virtual host only rejects the names of other sites.
func isMisdirected(host []byte) bool {
	return string(encoded.First(host, encoded.HostName)) == generated.MisdirectedHost
}

func isOfPortSite(host []byte) bool {
	return generated.PortSite(string(encoded.First(host, encoded.HostName))) != ""
}

// withoutOmittedChains returns the stored body of a generated listener with only the chains to read.
func (r *Reader) withoutOmittedChains(l *Listener, body []byte) (out []byte) {
	omits := func(serverName string) bool {
		isSkipped := serverName != "" && r.skipsChain != nil && r.skipsChain(l.Name, serverName)
		if isSkipped {
			l.skippedNames = append(l.skippedNames, serverName)
		}
		return isSkipped || r.focus.Omits(serverName)
	}
	for number, field := range encoded.Fields(body) {
		if number != encoded.ListenerChains || !omits(onlyServerName(encoded.First(field, number))) {
			out = append(out, field...)
		}
	}
	return out
}

// ChangedItems returns the items of a repeated field that only the old message has, and those that only
// the new one has. It ignores their order.
func ChangedItems(old, now [][]byte) (removed, added [][]byte) {
	for len(old) > 0 && len(now) > 0 && bytes.Equal(old[0], now[0]) {
		old, now = old[1:], now[1:]
	}
	for len(old) > 0 && len(now) > 0 && bytes.Equal(old[len(old)-1], now[len(now)-1]) {
		old, now = old[:len(old)-1], now[:len(now)-1]
	}
	old = slices.SortedFunc(slices.Values(old), bytes.Compare)
	now = slices.SortedFunc(slices.Values(now), bytes.Compare)
	for len(old) > 0 && len(now) > 0 {
		switch order := bytes.Compare(old[0], now[0]); {
		case order < 0:
			removed = append(removed, old[0])
			old = old[1:]
		case order > 0:
			added = append(added, now[0])
			now = now[1:]
		default:
			old, now = old[1:], now[1:]
		}
	}
	return append(removed, old...), append(added, now...)
}

func storedBody(rev *fsm.Revision, typeURL, name string) []byte {
	res, _ := rev.Resource(typeURL, name)
	return res.GetBody()
}
