package site

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Several sets can share a fleet if each names its own hostnames in the field only. The checks here are part
// of the plan, so they hold for the very revision that the write replaces. Force overrides none of them.

// PathOnly is the path of the errors about a set's field only.
const PathOnly = "only"

// Only has the normalized hostnames, wildcards and :PORT names to which a set is limited. Nil is no limit.
type Only []string

// ParseOnly normalizes a list that the request has. An empty one is an error, because it may be an unset
// variable, which must not expose the whole fleet to pruning.
func ParseOnly(items []string) (only Only, errs []wire.FieldError) {
	switch {
	case len(items) == 0:
		return nil, []wire.FieldError{invalidField(PathOnly, "must list at least one hostname, such as shop.example.com or *.shop.example.com")}
	case len(items) > MaxSites:
		return nil, []wire.FieldError{invalidField(PathOnly, "must have at most %d items, not %d; use wildcards", MaxSites, len(items))}
	}
	for i, item := range items {
		host, err := ParseHost(item)
		if err != nil {
			errs = append(errs, invalidField(fmt.Sprintf("%s[%d]", PathOnly, i), "%v", err))
		}
		only = append(only, host)
	}
	return only, errs
}

// covers reports whether a result of [ParseHost] is inside. *.x covers all names and wildcards below x.
func (o Only) covers(host string) bool {
	return o == nil || slices.ContainsFunc(o, func(item string) bool {
		suffix, isWildcard := strings.CutPrefix(item, "*")
		return item == host || isWildcard && strings.HasSuffix(host, suffix)
	})
}

// outside returns the hosts that are not covered.
func (o Only) outside(hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), o.covers)
}

// hosts is like [Hosts] for the sites that are inside. The name of a site's ListenerSet follows from its
// host, so the others are not decoded, and only a wildcard needs the IDs.
func (o Only) hosts(ids iter.Seq[string], documents Lookup) []string {
	if o == nil {
		return Hosts(ids, documents)
	}
	candidates := map[string]bool{}
	var suffixes []string
	for _, item := range o {
		if suffix, isWildcard := strings.CutPrefix(item, "*"); isWildcard {
			suffixes = append(suffixes, suffix)
		} else {
			candidates[site{host: item}.id("ListenerSet")] = true
		}
	}
	if suffixes != nil {
		for id := range ids {
			endsWith := func(suffix string) bool { return strings.HasSuffix(id, suffix) }
			if isListenerSetID(id) && (mayBeShortened(id) || slices.ContainsFunc(suffixes, endsWith)) {
				candidates[id] = true
			}
		}
	}
	return slices.DeleteFunc(Hosts(maps.Keys(candidates), documents), func(host string) bool { return !o.covers(host) })
}

// checkStoredAliases refuses a site, which may be nil, that also serves names outside.
func (o Only) checkStoredAliases(fleet, host string, stored *wire.SiteSpec) error {
	if stored == nil {
		return nil
	}
	outside := o.outside(stored.Alias)
	if len(outside) == 0 {
		return nil
	}
	return refuse(wire.CodeOutsideOnly, "", `the stored site %s has aliases outside "only": %s; add them to "only", `+
		"or remove them: ecpctl expose %s --without %s --fleet %s",
		host, nameSome(outside), wire.ShellWord(host), wire.ShellWord("alias="+outside[0]), fleet)
}

// checkMember refuses to list or prune a site that has a name outside, or would get one.
func (o Only) checkMember(m *Member) error {
	if !o.covers(m.Host) {
		return refuse(wire.CodeOutsideOnly, PathHost, `%s is outside "only"; correct the name, or if the site is yours, add it to "only"`, m.Host)
	}
	if m.Entry != nil {
		if outside := o.outside(m.Entry.Alias); len(outside) > 0 {
			return refuse(wire.CodeOutsideOnly, "alias", `%s is outside "only"; correct the alias, or if the name is yours, add it to "only"`, outside[0])
		}
	}
	return o.checkStoredAliases(m.Fleet, m.Host, m.previous)
}

func (s *Set) only() Only { return s.Sites.Only }

// checkSharedRepeated refuses a patch that would change the settings of the site's Gateway.
func (s site) checkSharedRepeated(patch *wire.SitePatch) error {
	stored := s.gatewaySettings()
	var bind []string
	if patch.Bind != "" {
		bind = []string{patch.Bind}
	}
	for _, setting := range []struct {
		field          string
		stored, wanted []string
	}{
		{"bind", []string{stored.Bind.String()}, bind},
		{"access_log", s.accessLog(), patch.AccessLog},
		{"trusted_proxies", stored.TrustedProxies, patch.TrustedProxies},
	} {
		isOmitted := len(setting.wanted) == 0 && !slices.Contains(patch.Reset, setting.field)
		if isOmitted || sameItems(setting.stored, setting.wanted) {
			continue
		}
		return refuse(wire.CodeOutsideOnly, setting.field, `all sites of %s share this setting, so a file with "only" cannot change it; `+
			"remove the key, or repeat the current value: %s", s.listenerSet().gateway(), cmp.Or(strings.Join(setting.stored, ","), wire.None))
	}
	return nil
}

// sameItems compares two lists as sets.
func sameItems(a, b []string) bool {
	distinct := func(items []string) []string { return slices.Compact(slices.Sorted(slices.Values(items))) }
	return slices.Equal(distinct(a), distinct(b))
}
