package fsm

import (
	"bytes"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Limits on the number of role bindings, tokens and revoked certificates, each counted separately.
// The first limit is for cluster-wide rows, and the second for those of one tenant and its fleets.
// Below LevelBounds, the first applies to all rows together. These rows count towards the budget,
// but are never rejected because of it: otherwise no administrator could be added to a full
// cluster.
const (
	// maxAccessRows is the maximum number of cluster-wide role bindings, of cluster-wide tokens,
	// and of revoked tokens and certificates. A request for more gets quota_exceeded.
	maxAccessRows = 10_000
	// maxTenantsRows is the maximum number of role bindings, and of tokens, per tenant. A request
	// for more gets quota_exceeded.
	maxTenantsRows = 1000
)

// Access is who may do what. It is part of the state, so that all nodes decide alike, and a revocation holds on each
// node as soon as it is applied there. It is immutable, and a change makes another one. So whoever keeps something that
// follows from it compares pointers to see whether it still holds.
type Access struct {
	bindings    *table[*fsmpb.Binding]    // name
	tokens      *table[*fsmpb.Token]      // name
	revocations *table[*fsmpb.Revocation] // fingerprint
	// revokedTokens are signed ones.
	revokedTokens *table[*fsmpb.Revocation] // credential
	ended         *table[*fsmpb.EndedGrant] // tenant, id

	bindingsOf *table[*fsmpb.Binding] // tenant, fleet, name
	tokensOf   *table[*fsmpb.Token]   // the same

	joinTokens       *table[*fsmpb.JoinToken] // tenant, fleet, name
	joinTokensByHash *table[*fsmpb.JoinToken]
	agents           *table[*fsmpb.Agent] // tenant, id
	agentsByKey      *table[*fsmpb.Agent]
	agentsByFleet    *table[*fsmpb.Agent] // tenant, fleet, id
}

func newAccess() *Access {
	return &Access{
		bindings: newTable[*fsmpb.Binding](), tokens: newTable[*fsmpb.Token](), revocations: newTable[*fsmpb.Revocation](),
		revokedTokens: newTable[*fsmpb.Revocation](), ended: newTable[*fsmpb.EndedGrant](),
		bindingsOf: newTable[*fsmpb.Binding](), tokensOf: newTable[*fsmpb.Token](),
		joinTokens: newTable[*fsmpb.JoinToken](), joinTokensByHash: newTable[*fsmpb.JoinToken](),
		agents: newTable[*fsmpb.Agent](), agentsByKey: newTable[*fsmpb.Agent](), agentsByFleet: newTable[*fsmpb.Agent](),
	}
}

func grantKey(g *fsmpb.Grant, name string) []byte { return key(g.GetTenant(), g.GetFleet(), name) }

// scope returns what the keys of the grants begin with that are for a tenant, or for one of its fleets.
func scope(tenant, fleet string) []byte {
	if fleet == "" {
		return prefix(tenant)
	}
	return prefix(tenant, fleet)
}

// setBinding stores a binding, or deletes the one with the name if b is nil. No other goroutine may
// have a yet.
func (a *Access) setBinding(name string, b *fsmpb.Binding) {
	if old, ok := a.Binding(name); ok {
		a.bindings = a.bindings.Delete(key(name))
		a.bindingsOf = a.bindingsOf.Delete(grantKey(old.Grant, name))
	}
	if b != nil {
		a.bindings = a.bindings.Insert(key(name), b)
		a.bindingsOf = a.bindingsOf.Insert(grantKey(b.Grant, name), b)
	}
}

// setToken is like setBinding.
func (a *Access) setToken(name string, k *fsmpb.Token) {
	if old, ok := a.Token(name); ok {
		a.tokens = a.tokens.Delete(key(name))
		a.tokensOf = a.tokensOf.Delete(grantKey(old.Grant, name))
	}
	if k != nil {
		a.tokens = a.tokens.Insert(key(name), k)
		a.tokensOf = a.tokensOf.Insert(grantKey(k.Grant, name), k)
	}
}

// Access returns the current role bindings, tokens, revocations, join tokens and agents.
func (s *State) Access() *Access { return s.access }

// Binding returns a binding by name.
func (a *Access) Binding(name string) (*fsmpb.Binding, bool) { return a.bindings.Get(key(name)) }

// Bindings yields the bindings whose names lie after the given one, in order.
func (a *Access) Bindings(after string) iter.Seq[*fsmpb.Binding] {
	return values(a.bindings, nil, after)
}

// Token returns a token by name. It may have expired.
func (a *Access) Token(name string) (*fsmpb.Token, bool) { return a.tokens.Get(key(name)) }

// Tokens yields the tokens whose names lie after the given one, in order.
func (a *Access) Tokens(after string) iter.Seq[*fsmpb.Token] { return values(a.tokens, nil, after) }

// Revoked reports whether a certificate is no longer trusted.
func (a *Access) Revoked(fingerprint string) bool {
	_, revoked := a.revocations.Get(key(fingerprint))
	return revoked
}

// Revocations yields the revoked certificates whose fingerprints lie after the given one, in order.
func (a *Access) Revocations(after string) iter.Seq[*fsmpb.Revocation] {
	return values(a.revocations, nil, after)
}

// TokenRevoked reports whether a signed token is no longer accepted, by any of its names.
func (a *Access) TokenRevoked(credentials ...string) bool {
	return slices.ContainsFunc(credentials, func(c string) bool {
		_, revoked := a.revokedTokens.Get(key(c))
		return revoked
	})
}

// RevokedToken returns the revocation of a signed token by its credential.
func (a *Access) RevokedToken(credential string) (*fsmpb.Revocation, bool) {
	return a.revokedTokens.Get(key(credential))
}

// RevokedTokens yields the revoked signed tokens whose credentials lie after the given one, in order.
func (a *Access) RevokedTokens(after string) iter.Seq[*fsmpb.Revocation] {
	return values(a.revokedTokens, nil, after)
}

// allRevocations returns the revoked certificates, and then the revoked signed tokens.
func (a *Access) allRevocations() []*fsmpb.Revocation {
	return slices.AppendSeq(slices.Collect(a.Revocations("")), a.RevokedTokens(""))
}

// of returns the tree with the revoked certificates, or with the revoked signed tokens.
func (a *Access) of(token bool) **table[*fsmpb.Revocation] {
	if token {
		return &a.revokedTokens
	}
	return &a.revocations
}

// GrantsOf returns what the bindings give to a user.
func (a *Access) GrantsOf(subject string, groups []string) []*fsmpb.Grant {
	in := make(map[string]bool, len(groups))
	for _, g := range groups {
		in[g] = g != ""
	}
	var grants []*fsmpb.Grant
	for b := range a.Bindings("") {
		if b.Subject != "" && b.Subject == subject || in[b.Group] {
			grants = append(grants, b.Grant)
		}
	}
	return grants
}

// GrantsOfEmail returns the grants of the bindings for an email address. The caller must know that
// the user owns the address.
func (a *Access) GrantsOfEmail(address string) []*fsmpb.Grant {
	var grants []*fsmpb.Grant
	for b := range a.Bindings("") {
		if b.Email != "" && SameEmail(b.Email, address) {
			grants = append(grants, b.Grant)
		}
	}
	return grants
}

// SameEmail compares two email addresses, ignoring only the case of ASCII letters. Unicode case
// folding would equate different mailboxes: it maps the Kelvin sign to "k", for example.
func SameEmail(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if lowerASCII(a[i]) != lowerASCII(b[i]) {
			return false
		}
	}
	return true
}

func lowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// checkGrant refuses a grant without a role, or for a tenant that does not exist. Its fleet need not
// exist: who operates it may create it.
func (t *transition) checkGrant(g *fsmpb.Grant) *Error {
	switch {
	case g.GetRole() < fsmpb.Grant_VIEWER || g.GetRole() > fsmpb.Grant_ADMIN:
		return Refusal(CodeInvalid, "the role is not viewer, operator or admin")
	case g.Tenant == "" && g.Fleet != "":
		return Refusal(CodeInvalid, "a fleet needs its tenant")
	case g.Tenant == "":
		return nil
	}
	return t.needTenant(g.Tenant)
}

// checkSameTenant refuses to replace a grant of another tenant; the cluster counts as one. Names are
// global, so the caller may not know of that grant. It may not be allowed to either, so the refusal
// does not name the tenant.
func (t *transition) checkSameTenant(kind, name string, old, next *fsmpb.Grant) *Error {
	if t.level < LevelSafeDefaults || old.Tenant == next.Tenant {
		return nil
	}
	return Refusal(CodeNameTaken, "the %s %q already exists in another scope, so nothing was written; use another name", kind, name)
}

// storeBinding stores a binding, or deletes the one with the name if b is nil.
func (t *transition) storeBinding(name string, b *fsmpb.Binding) {
	access := *t.access
	if old, ok := access.Binding(name); ok {
		t.budget.free(old.Grant.Tenant, t.bindingUsage(old))
	}
	access.setBinding(name, b)
	t.budget.charge(b.GetGrant().GetTenant(), t.bindingUsage(b))
	t.access = &access
}

// storeToken is like storeBinding.
func (t *transition) storeToken(name string, k *fsmpb.Token) {
	access := *t.access
	if old, ok := access.Token(name); ok {
		t.budget.free(old.Grant.Tenant, t.tokenUsage(old))
	}
	access.setToken(name, k)
	t.budget.charge(k.GetGrant().GetTenant(), t.tokenUsage(k))
	t.access = &access
}

// full refuses another row of a kind. all counts those of the cluster and its tenants together, own
// those of the one that the row is for. Each has its own part, so nobody can use up what is left for
// others.
func (t *transition) full(all int, own uint64, g *fsmpb.Grant, what string) *Error {
	switch {
	case t.level < LevelBounds && all >= maxAccessRows:
		return Refusal(CodeQuotaExceeded, "there are %d %s already; delete some", all, what)
	case t.level < LevelBounds:
	case g.Tenant == "" && own >= maxAccessRows:
		return Refusal(CodeQuotaExceeded, "the cluster has %d %s of its own, at most %d are allowed; delete some", own, what, maxAccessRows)
	case g.Tenant != "" && own >= maxTenantsRows:
		return Refusal(CodeQuotaExceeded, "tenant %q has %d %s, at most %d are allowed; delete some", g.Tenant, own, what, maxTenantsRows)
	}
	return nil
}

func (t *transition) putBinding(c *fsmpb.PutBinding) (*fsmpb.Result, *Error) {
	email := c.GetEmail()
	if t.level < LevelOperations {
		email = "" // older binaries do not see the field, and must reach the same result
	}
	switch {
	case c.GetName() == "" || email == "" && (c.Subject == "") == (c.Group == ""):
		return nil, Refusal(CodeInvalid, "a binding needs a name, and either a subject or a group")
	case email != "" && c.Subject+c.Group != "":
		return nil, Refusal(CodeInvalid, "a binding for an email address cannot also have a subject or a group")
	}
	if err := t.checkGrant(c.Grant); err != nil {
		return nil, err
	}
	old, exists := t.access.Binding(c.Name)
	if exists && c.SameTenant {
		if err := t.checkSameTenant("role binding", c.Name, old.Grant, c.Grant); err != nil {
			return nil, err
		}
	}
	if exists && old.Subject == c.Subject && old.Group == c.Group && old.Email == email && sameGrant(old.Grant, c.Grant) {
		return unchanged(), nil
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	if !exists || t.level >= LevelBounds && old.Grant.Tenant != c.Grant.Tenant {
		if err := t.full(t.access.bindings.Len(), t.UsedBy(c.Grant.Tenant).bindings, c.Grant, "bindings"); err != nil {
			return nil, err
		}
	}
	row := &fsmpb.Binding{
		Name: c.Name, Subject: c.Subject, Group: c.Group, Email: email, Grant: c.Grant, Index: t.index, At: t.stamp, By: t.by,
	}
	if exists && !keepsAccess(old, row) {
		t.endGrant(old.Grant.Tenant, bindingID(c.Name))
	}
	t.storeBinding(c.Name, row)
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_BindingPut{BindingPut: &fsmpb.BindingPut{
		Name: c.Name, Subject: c.Subject, Group: c.Group, Email: email, Grant: c.Grant,
		Previous: t.previousBinding(c.Name),
	}}})
	return &fsmpb.Result{Created: !exists}, nil
}

func sameGrant(a, b *fsmpb.Grant) bool {
	return a.Role == b.Role && a.Tenant == b.Tenant && a.Fleet == b.Fleet
}

// deleteBinding, like all that takes rights away, works while the archive is behind.
func (t *transition) deleteBinding(c *fsmpb.DeleteBinding) (*fsmpb.Result, *Error) {
	old, ok := t.access.Binding(c.GetName())
	if !ok {
		return nil, Refusal(CodeBindingNotFound, "there is no binding %q", c.GetName())
	}
	t.endGrant(old.Grant.Tenant, bindingID(c.Name))
	t.storeBinding(c.Name, nil)
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_BindingDeleted{BindingDeleted: &fsmpb.BindingDeleted{
		Name: c.Name, Previous: t.previousBinding(c.Name),
	}}})
	return &fsmpb.Result{}, nil
}

func (t *transition) putToken(c *fsmpb.PutToken) (*fsmpb.Result, *Error) {
	if c.GetName() == "" || len(c.Hash) == 0 {
		return nil, Refusal(CodeInvalid, "a token needs a name and the hash of its secret")
	}
	if err := t.checkGrant(c.Grant); err != nil {
		return nil, err
	}
	if err := t.writable(); err != nil {
		return nil, err
	}
	tokens := t.access.Tokens("")
	if t.level >= LevelBounds {
		tokens = values(t.access.tokensOf, scope(c.Grant.Tenant, ""), "")
	}
	for old := range tokens { // of the tree as it is now
		if t.hasExpired(old) {
			t.storeToken(old.Name, nil)
		}
	}
	old, exists := t.access.Token(c.Name)
	if exists && c.SameTenant && !t.hasExpired(old) {
		if err := t.checkSameTenant("token", c.Name, old.Grant, c.Grant); err != nil {
			return nil, err
		}
	}
	if !exists || t.level >= LevelBounds && old.Grant.Tenant != c.Grant.Tenant {
		if err := t.full(t.access.tokens.Len(), t.UsedBy(c.Grant.Tenant).tokens, c.Grant, "tokens"); err != nil {
			return nil, err
		}
	}
	if exists {
		t.endGrant(old.Grant.Tenant, tokenID(c.Name))
	}
	t.storeToken(c.Name, &fsmpb.Token{
		Name: c.Name, Hash: c.Hash, Grant: c.Grant, ExpiresAt: c.ExpiresAt, Index: t.index, At: t.stamp, By: t.by,
	})
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_TokenPut{TokenPut: &fsmpb.TokenPut{
		Name: c.Name, Grant: c.Grant, ExpiresAt: c.ExpiresAt, Previous: t.previousToken(c.Name),
	}}})
	return &fsmpb.Result{Created: !exists}, nil
}

func (t *transition) hasExpired(k *fsmpb.Token) bool {
	return k.ExpiresAt != 0 && k.ExpiresAt <= t.stamp
}

func (t *transition) revokeToken(c *fsmpb.RevokeToken) (*fsmpb.Result, *Error) {
	old, ok := t.access.Token(c.GetName())
	if !ok {
		return nil, Refusal(CodeTokenNotFound, "there is no token %q", c.GetName())
	}
	if t.level >= LevelRevocations && len(c.Hash) > 0 && !bytes.Equal(c.Hash, old.Hash) {
		return nil, Refusal(CodeTokenNotFound, "there is no token %q with this value", c.Name)
	}
	t.endGrant(old.Grant.Tenant, tokenID(c.Name))
	t.storeToken(c.Name, nil)
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_TokenRevoked{TokenRevoked: &fsmpb.TokenRevoked{
		Name: c.Name, Previous: t.previousToken(c.Name),
	}}})
	return &fsmpb.Result{}, nil
}

func (t *transition) revokeCertificate(c *fsmpb.RevokeCertificate) (*fsmpb.Result, *Error) {
	access, kind := *t.access, "certificate"
	if c.GetToken() {
		kind = "token"
	}
	revoked := access.of(c.GetToken())
	earlier, again := (*revoked).Get(key(c.GetFingerprint()))
	if again && t.level >= LevelTime && earlier.NotAfter != 0 && earlier.NotAfter <= t.stamp {
		// An expired row may be pruned at any time, so the new revocation replaces it.
		*revoked = (*revoked).Delete(key(earlier.Fingerprint))
		t.budget.free("", t.revocationUsage(earlier))
		again = false
	}
	switch {
	case c.GetFingerprint() == "":
		return nil, Refusal(CodeInvalid, "the fingerprint of the %s is needed", kind)
	case c.NotAfter != 0 && c.NotAfter <= t.stamp:
		return nil, Refusal(CodeInvalid, "the %s has expired already", kind)
	case again:
		return unchanged(), nil
	}
	for _, old := range expiredToPrune(&t.State, *revoked, maxAccessRows, (*fsmpb.Revocation).GetNotAfter) {
		*revoked = (*revoked).Delete(key(old.Fingerprint))
		t.budget.free("", t.revocationUsage(old))
	}
	if n := (*revoked).Len(); n >= maxAccessRows {
		return nil, Refusal(CodeQuotaExceeded, "there are %d revoked %ss already; delete some", n, kind)
	}
	row := &fsmpb.Revocation{
		Fingerprint: c.Fingerprint, NotAfter: c.NotAfter, Message: c.Message, Index: t.index, At: t.stamp, By: t.by, Token: c.Token,
	}
	*revoked = (*revoked).Insert(key(c.Fingerprint), row)
	t.budget.charge("", t.revocationUsage(row))
	t.access = &access
	if c.Token {
		t.emit(&fsmpb.Event{Data: &fsmpb.Event_TokenRevoked{TokenRevoked: &fsmpb.TokenRevoked{
			Name: c.Fingerprint, Signed: true, NotAfter: c.NotAfter, Message: c.Message,
		}}})
		return &fsmpb.Result{Created: true}, nil
	}
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_CertificateRevoked{CertificateRevoked: &fsmpb.CertificateRevoked{
		Fingerprint: c.Fingerprint, NotAfter: c.NotAfter, Message: c.Message,
	}}})
	t.dropRevokedAgent(c)
	return &fsmpb.Result{Created: true}, nil
}

// dropGrants deletes the bindings and tokens that end with a fleet, or with a tenant when the fleet
// is empty: the next owner of the name must not inherit them.
func (t *transition) dropGrants(tenant, fleet string) {
	from := t.access
	for b := range values(from.bindingsOf, scope(tenant, fleet), "") {
		t.storeBinding(b.Name, nil)
	}
	for k := range values(from.tokensOf, scope(tenant, fleet), "") {
		t.storeToken(k.Name, nil)
	}
}

// restoreGrants takes the bindings and tokens of a tenant that a restore has brought back from the
// backup, except those that have ended since. All other permissions stay as they are, because a restore
// must not undo a revocation.
func (t *transition) restoreGrants(tenant string, from *Access) {
	t.dropGrants(tenant, "")
	for b := range values(from.bindingsOf, scope(tenant, ""), "") {
		_, taken := t.access.Binding(b.Name)
		if !taken && t.access.BindingSince(from, b) == GrantUnchanged {
			t.storeBinding(b.Name, b)
		}
	}
	for k := range values(from.tokensOf, scope(tenant, ""), "") {
		_, taken := t.access.Token(k.Name)
		if !taken && t.access.TokenSince(from, k) == GrantUnchanged {
			t.storeToken(k.Name, k)
		}
	}
}
