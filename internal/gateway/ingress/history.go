package ingress

import (
	"cmp"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// The age of an Ingress does not say who had a host first: an edit can add a host to an old Ingress, and
// files have no timestamps. So where namespaces meet, the order of arrival decides, and then the age.

// Claim says that an Ingress uses a name: as a host, as an alias or for a redirect.
type Claim struct {
	Namespace, Name string
	// Round is the order of arrival. It is 0 wherever only one namespace is concerned.
	Round uint32

	// declared means that the name is the host of a rule, and root that one of its paths serves "/".
	declared, root bool
}

// Claims has the claims to each name, with the oldest Ingress first.
type Claims map[string][]Claim

// History is what a fleet knows about the order of arrival. The zero value knows nothing.
type History struct {
	Claims Claims
	// Final means that Claims has the rounds of a stored translation, which is being repeated. Any
	// other claim has the round 0.
	Final bool
}

// Rank returns a copy of some claims with their rounds. It ignores those that they have.
func (h History) Rank(claims Claims) Claims {
	shared, next := claims.isShared(), uint32(0)
	for name := range claims {
		for _, earlier := range h.Claims[name] {
			next = max(next, earlier.Round+1)
		}
	}
	if h.Final || !shared {
		next = 0
	}
	ranked := make(Claims, len(claims))
	for name, list := range claims {
		var earlier []Claim
		if shared {
			earlier = h.Claims[name]
		}
		ranked[name] = withRounds(list, earlier, next)
		if shared && !h.Final {
			putOwnerFirst(ranked[name], earlier)
		}
	}
	return ranked
}

// isShared reports whether the claims come from several namespaces.
func (c Claims) isShared() bool {
	seen := map[string]bool{}
	for _, list := range c {
		for _, claim := range list {
			seen[claim.Namespace] = true
		}
	}
	return len(seen) > 1
}

// withRounds returns a copy of the claims to a name. Each keeps its earlier round, or gets the next one.
func withRounds(claims, earlier []Claim, next uint32) []Claim {
	rounds := make(map[[2]string]uint32, len(earlier))
	for _, c := range earlier {
		rounds[[2]string{c.Namespace, c.Name}] = c.Round
	}
	claims = slices.Clone(claims)
	for i, c := range claims {
		round, known := rounds[[2]string{c.Namespace, c.Name}]
		if !known {
			round = next
		}
		claims[i].Round = round
	}
	return claims
}

func compareRounds(a, b Claim) int { return cmp.Compare(a.Round, b.Round) }

// putOwnerFirst adjusts the rounds of the claims to a name, so that the first is from its owner.
func putOwnerFirst(claims, earlier []Claim) {
	first, owner := slices.MinFunc(claims, compareRounds), findOwner(claims, earlier)
	// Within one namespace, the age decides, as in ingress-nginx.
	hasGuests := slices.ContainsFunc(claims, func(c Claim) bool { return c.Namespace != owner.Namespace })
	if hasGuests && first.Namespace == owner.Namespace {
		return
	}
	for i, c := range claims {
		if c.Namespace == owner.Namespace {
			claims[i].Round = min(first.Round, owner.Round)
		} else {
			claims[i].Round++
		}
	}
}

// findOwner returns a claim from the namespace that owns a name. A namespace keeps a name while any of
// its Ingresses uses it. Of those that arrive together, the one that serves "/" wins: the others add
// paths such as /oauth2 to its site.
func findOwner(claims, earlier []Claim) Claim {
	present := map[string]bool{}
	for _, c := range claims {
		present[c.Namespace] = true
	}
	remaining := slices.DeleteFunc(slices.Clone(earlier), func(c Claim) bool { return !present[c.Namespace] })
	if len(remaining) > 0 {
		return slices.MinFunc(remaining, compareRounds)
	}
	root := slices.IndexFunc(claims, func(c Claim) bool { return c.root })
	if root < 0 || !claims[0].declared { // an older alias serves "/" too
		return claims[0]
	}
	return claims[root]
}

// claimsOf returns the claims of some Ingresses, which are ordered by age. A canary has none.
func claimsOf(sources []*source) Claims {
	claims := Claims{}
	for _, s := range sources {
		if s.canary != nil {
			continue
		}
		own := map[string]Claim{}
		for _, name := range s.otherNames() {
			own[name] = Claim{}
		}
		if len(s.Ingress.Spec.Rules) == 0 {
			own = map[string]Claim{"": {declared: true}} // the default host has no aliases
		}
		for _, r := range s.Ingress.Spec.Rules {
			own[r.Host] = Claim{declared: true, root: own[r.Host].root || slices.ContainsFunc(r.HTTP.Paths, s.servesRoot)}
		}
		for name, c := range own {
			c.Namespace, c.Name = s.Ingress.Namespace, s.Ingress.Name
			claims[name] = append(claims[name], c)
		}
	}
	return claims
}

// servesRoot reports whether a path is "/", or a regular expression such as /(.*) that matches it.
func (s *source) servesRoot(p Path) bool {
	if p.Path == "" || p.Path == "/" {
		return true
	}
	if !s.useRegex && s.rewriteTarget == "" || len(p.Path) > maxPathBytes {
		return false
	}
	parsed, err := prefixPattern(p.Path)
	return err == nil && parsed.matches("/")
}

// rankSources tells each Ingress its rounds, and returns all claims.
func (c *converter) rankSources(sources []*source) Claims {
	byName := make(map[[2]string]*source, len(sources))
	for _, s := range sources {
		s.rounds = map[string]uint32{}
		byName[[2]string{s.Ingress.Namespace, s.Ingress.Name}] = s
	}
	claims := c.History.Rank(claimsOf(sources))
	for name, list := range claims {
		for _, claim := range list {
			byName[[2]string{claim.Namespace, claim.Name}].rounds[name] = claim.Round
		}
	}
	return claims
}

// Guests returns the Ingresses that use a host of another namespace if all of them arrive together. A
// caller that stores them in several changes must store these last, or they would own those hosts.
func Guests(gateway *gatewayv1.Gateway, ingresses []*Ingress) map[*Ingress]bool {
	c := &converter{Input: Input{Gateway: gateway, Stored: true, Ingresses: ingresses}}
	c.Secret = func(string, string, Use) *Secret { return nil }
	c.readSettings()
	sources, _ := c.readSources()
	owners := map[string]string{}
	for name, list := range c.rankSources(sources) {
		owners[name] = slices.MinFunc(list, compareRounds).Namespace
	}
	guests := map[*Ingress]bool{}
	for _, s := range sources {
		for name := range s.rounds {
			if owners[name] != s.Ingress.Namespace {
				guests[s.Ingress] = true
			}
		}
	}
	return guests
}
