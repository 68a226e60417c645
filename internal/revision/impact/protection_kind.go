package impact

import "iter"

// ProtectionKind is a kind of protection. Each has its own bit, so a value can also be a set.
type ProtectionKind uint16

// The kinds of protection.
const (
	BasicAuth ProtectionKind = 1 << iota
	APIKey
	JWT
	OIDC
	AuthorizationServer
	// TokenRules admit only some of the users who can log in.
	TokenRules
	AllowList
	DenyList
	ClientCertificate
	RateLimit
	BodyLimit
	// Block refuses every request: a fixed 401 or 403, or an invalid policy that fails closed.
	Block

	logins        = BasicAuth | APIKey | JWT | OIDC
	accessControl = logins | AuthorizationServer | TokenRules | AllowList | DenyList | ClientCertificate
)

var protectionNames = map[ProtectionKind]string{ //nolint:gosec // names, not credentials
	BasicAuth:           "password login",
	APIKey:              "API key check",
	JWT:                 "JWT check",
	OIDC:                "OIDC login",
	AuthorizationServer: "authorization server",
	TokenRules:          "restriction to certain users",
	AllowList:           "allow list",
	DenyList:            "deny list",
	ClientCertificate:   "client certificate check",
	RateLimit:           "rate limit",
	BodyLimit:           "body limit",
	Block:               "access block",
}

// String returns the name that users read, for a single kind.
func (k ProtectionKind) String() string { return protectionNames[k] }

// all yields the kinds of a set.
func (k ProtectionKind) all() iter.Seq[ProtectionKind] {
	return func(yield func(ProtectionKind) bool) {
		for kind := BasicAuth; kind <= Block; kind <<= 1 {
			if k&kind != 0 && !yield(kind) {
				return
			}
		}
	}
}

// lostIn returns the kinds that another set neither has nor replaces.
func (k ProtectionKind) lostIn(now ProtectionKind) ProtectionKind {
	lost, gained := k&^now, now&^k
	if gained&(logins|AuthorizationServer) != 0 {
		lost &^= logins | TokenRules
	}
	if gained&AllowList != 0 {
		lost &^= DenyList
	}
	if now&accessControl != 0 {
		lost &^= Block
	}
	return lost
}

// protections is what a request has to pass.
type protections struct {
	kinds ProtectionKind
	// policies has the ID of the document behind each kind that has one.
	policies map[ProtectionKind]string
	// closed means that no request passes.
	closed bool
}

// add adds kinds that come from a policy, whose ID may be "".
func (p *protections) add(kinds ProtectionKind, policy string) {
	p.kinds |= kinds
	if policy == "" {
		return
	}
	if p.policies == nil {
		p.policies = map[ProtectionKind]string{}
	}
	for kind := range kinds.all() {
		p.policies[kind] = policy
	}
}
