package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// The age of an Ingress does not say who had a host first: an edit can add a host to an old Ingress,
// and files have no timestamps. So a fleet remembers which namespace owns each name. A name is one of:
//
//   - a host, an alias or the host of a redirect: "x.test";
//   - the path of an authentication server on a host: "x.test/oauth2/auth";
//   - a path of a guest that the owner of the host has too: "x.test Prefix /admin";
//   - any path of a guest, or its protection, which may take requests from the owner: see [host.guestName];
//   - the choice of a certificate for a host below another namespace's wildcard: "x.test *.test".

// Owner is the namespace that has a name.
type Owner struct {
	Namespace string
	// Shared means that another namespace wants the name too. Only such names need to be stored.
	Shared bool
}

// History is what a fleet knows about owners. The zero value knows nothing.
type History struct {
	// Owner returns the namespace that has owned a name so far, or "". It may be nil.
	Owner func(name string) string
	// Replay means that proxies already serve the Ingresses, and that Owner knows only shared names.
	// If it lacks one, the revision is from a release in which the oldest Ingress always decided.
	Replay bool
}

// chooseOwner gives a name to the namespace that has owned it so far, if that one still wants it.
// Otherwise, the first candidate gets it, and known is false.
func (c *converter) chooseOwner(name string, candidates ...string) (namespace string, known bool) {
	owner := Owner{Namespace: candidates[0]}
	owner.Shared = slices.ContainsFunc(candidates, func(other string) bool { return other != owner.Namespace })
	if owner.Shared {
		earlier := c.History.Owner(name)
		known = earlier != "" && slices.Contains(candidates, earlier)
		if known {
			owner.Namespace = earlier
		}
	}
	if owner.Namespace != "" {
		c.owners[name] = owner
	}
	return owner.Namespace, known
}

// chooseHostOwners chooses the owner of each host and alias of some Ingresses, which are ordered by
// age. A canary owns nothing.
func (c *converter) chooseHostOwners(sources []*source) {
	first, namespaces := map[string]*source{}, map[string][]string{}
	for _, s := range sources {
		if s.canary != nil {
			continue
		}
		for _, name := range s.names() {
			if strings.ContainsAny(name, "/ ") { // it is invalid, and must not pass for another kind of name
				continue
			}
			namespaces[name] = append(namespaces[name], s.Ingress.Namespace)
			// At the same age, a host outranks an alias.
			other := first[name]
			if other == nil || compareAges(s, other) == 0 && s.declares(name) && !other.declares(name) {
				first[name] = s
			}
		}
	}
	for name, s := range first {
		preferred := cmp.Or(c.transfers[name], s.Ingress.Namespace)
		_, known := c.chooseOwner(name, append([]string{preferred}, namespaces[name]...)...)
		c.settled[name] = known
	}
}

// guestPart is a part of a guest's location that has a history of its own.
type guestPart string

// An edit can add a protection to a path that the guest has had for long.
const guestPath, guestProtection guestPart = "path", "protection"

// guestName returns a name such as `x.test path team Exact "/login"`. Its owner is the guest's
// namespace, unless that has had to yield to the owner of the host.
func (h *host) guestName(l *location, part guestPart) string {
	return fmt.Sprintf("%s %s %s %s %q", h.name, part, l.source.Ingress.Namespace, l.pathType, l.declared)
}

// rememberGuests records the guests' paths that have no conflict with the owner so far, so that
// [converter.arrivedLate] can tell them from new ones in the next conversion.
func (c *converter) rememberGuests(h *host) {
	remember := func(l *location, part guestPart) {
		if name := h.guestName(l, part); !c.owners[name].Shared {
			c.chooseOwner(name, l.source.Ingress.Namespace)
		}
	}
	for _, l := range h.paths {
		if l.source.isIn(h.owner) {
			continue
		}
		remember(l, guestPath)
		if l.source.protected() {
			remember(l, guestProtection)
		}
	}
}

// forgetGuest undoes [converter.rememberGuests] for a path that is not served after all.
func (c *converter) forgetGuest(h *host, l *location) {
	if name := h.guestName(l, guestPath); !c.owners[name].Shared {
		delete(c.owners, name)
	}
}

// wasServed reports whether the previous conversion has served a guest's path.
func (c *converter) wasServed(h *host, guest *location) bool {
	return !guest.source.isIn(h.owner) && guest.source.isIn(c.History.Owner(h.guestName(guest, guestPath)))
}

// arrivedLate decides a conflict between a guest's location and a path of the owner. It reports whether
// the guest has caused it by a change to a host that already had its owner, and so must yield. A replay
// without a record is of a revision that has served the guest.
func (c *converter) arrivedLate(h *host, guest *location, part guestPart) bool {
	candidates := []string{guest.source.Ingress.Namespace, h.owner}
	if c.settled[h.name] && !c.History.Replay {
		slices.Reverse(candidates)
	}
	namespace, _ := c.chooseOwner(h.guestName(guest, part), candidates...)
	return namespace == h.owner
}

// names returns the hosts of an Ingress, and its other names.
func (s *source) names() []string {
	if len(s.Ingress.Spec.Rules) == 0 {
		return []string{""} // the default host has no aliases
	}
	names := s.otherNames()
	for _, r := range s.Ingress.Spec.Rules {
		names = append(names, r.Host)
	}
	return names
}

func (s *source) declares(name string) bool {
	return slices.ContainsFunc(s.Ingress.Spec.Rules, func(r Rule) bool { return r.Host == name })
}

// servesRoot reports whether an Ingress has the path "/" on a host, or a regular expression such as
// /(.*) that matches it.
func (s *source) servesRoot(name string) bool {
	isRoot := func(p Path) bool {
		if p.Path == "" || p.Path == "/" {
			return true
		}
		isRegex := s.useRegex || s.rewriteTarget != ""
		if !isRegex || len(p.Path) > maxPathBytes {
			return false
		}
		parsed, err := prefixPattern(p.Path)
		return err == nil && parsed.matches("/")
	}
	return slices.ContainsFunc(s.Ingress.Spec.Rules, func(r Rule) bool {
		return r.Host == name && slices.ContainsFunc(r.HTTP.Paths, isRoot)
	})
}

// findTransfers returns a new owner for each host without history on which the oldest namespace has
// blocked a setting of the one that serves "/". The oldest then only adds a path such as /oauth2 to
// the other's site.
func (c *converter) findTransfers() map[string]string {
	transfers := map[string]string{}
	for name, h := range c.hosts {
		if name != h.name || c.settled[name] || len(h.refused) == 0 {
			continue
		}
		if c.History.Replay && h.certificate != nil { // the new owner's would replace it
			continue
		}
		i := slices.IndexFunc(h.sources, func(s *source) bool { return s.servesRoot(name) })
		if i >= 0 && h.refused[h.sources[i].Ingress.Namespace] {
			transfers[name] = h.sources[i].Ingress.Namespace
		}
	}
	return transfers
}

// harmlessTransfers returns the transfers that cost the other Ingresses nothing of what they have in a
// conversion without any.
func (c *converter) harmlessTransfers(before *converter) map[string]string {
	harmless := maps.Clone(c.transfers)
	for i, s := range c.sources {
		isLoss := func(f Finding) bool { return f.Effect != Note && !before.sources[i].reported[f] }
		if !slices.ContainsFunc(s.Findings, isLoss) {
			continue
		}
		affected := slices.DeleteFunc(s.names(), func(name string) bool { return c.transfers[name] == "" })
		if len(affected) == 0 { // it has a wildcard or an alias in common with any of them
			return nil
		}
		for _, name := range affected {
			if c.transfers[name] != s.Ingress.Namespace {
				delete(harmless, name)
			}
		}
	}
	return harmless
}

// Guests returns the Ingresses that use a host of another namespace if all of them arrive together. A
// caller that stores them in several changes must store these last, or they would own those hosts.
func Guests(gateway *gatewayv1.Gateway, ingresses []*Ingress) map[*Ingress]bool {
	guests := map[*Ingress]bool{}
	for _, group := range Partition(gateway, ingresses) {
		if !slices.ContainsFunc(group, func(in *Ingress) bool { return in.Namespace != group[0].Namespace }) {
			continue
		}
		result, err := Convert(Input{Gateway: gateway, Ingresses: group, Stored: true})
		if err != nil { // the Gateway serves no Ingresses
			return nil
		}
		for _, in := range group {
			for _, name := range in.names(gateway.Annotations) {
				if owner := result.Owners[name]; owner.Shared && owner.Namespace != in.Namespace {
					guests[in] = true
				}
			}
		}
	}
	return guests
}
