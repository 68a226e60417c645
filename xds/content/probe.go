package content

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// probeVersion is the version of all resources of probes, which never change under their names. No
// stored resource has it, so it also identifies them among the claims of a proxy that reconnects.
const probeVersion = "probe"

// Probing returns the view of a single stream, with the clusters and listeners of probes added. It
// has the same revision, so the proxy stays synced.
func (v *View) Probing(resources []*fsmpb.Resource) *View {
	out := v
	for _, url := range []string{fsm.TypeCluster, fsm.TypeListener} {
		var added []*Item
		for _, r := range resources {
			if r.TypeUrl == url {
				added = append(added, probeItem(r))
			}
		}
		slices.SortFunc(added, func(a, b *Item) int { return strings.Compare(a.Name, b.Name) })
		k := KindOf(url)
		s := newSet(k, overlay(v.Set(k).items, added), v.Revision)
		s.private = true
		out = out.with(s)
	}
	return out
}

func probeItem(r *fsmpb.Resource) *Item {
	i := itemOf(r)
	i.Version = probeVersion
	i.hash = versionHash(probeVersion)
	i.probe = true
	return i
}

// IsProbe reports whether the item, which may be nil, belongs to a probe.
func (i *Item) IsProbe() bool { return i != nil && i.probe }

// AddsProbe reports whether the frame gives the proxy a resource of a probe.
func (f *Frame) AddsProbe() bool {
	return f.To.probing && slices.ContainsFunc(f.diff.changed, (*Item).IsProbe)
}

// onlyProbes reports whether the frame adds or removes resources of probes, and changes nothing else.
func (f *Frame) onlyProbes() bool {
	isReal := func(i *Item) bool { return !i.probe }
	wasReal := func(name string) bool { return !f.key.From.Find(name).IsProbe() }
	if f.key.EvenEmpty || f.diff.empty() || len(f.diff.missed) > 0 {
		return false
	}
	return !slices.ContainsFunc(f.diff.changed, isReal) && !slices.ContainsFunc(f.diff.removed, wasReal)
}
