package certificates

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// rotation is a request to replace a tenant's ACME account key.
type rotation struct {
	force bool
	// rebound is an issuer with a new external account binding, or nil.
	rebound *fsmpb.Issuer
	// sum stands for the body, which may contain a key, in the hash of the Idempotency-Key.
	sum []byte
}

// rotateAccount replaces a tenant's ACME account key. It registers the new key with every CA first,
// so that a failure leaves the tenant with a working account. It then stores the key, updates the
// challenge routes and deactivates the old accounts. Once it has begun, it continues even if the
// client disconnects.
func (s *Service) rotateAccount(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	tenant := c.Param("tenant")
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	old, ok := st.Account(tenant)
	if !ok {
		return nil, problem.New(wire.CodeIssuerNotFound, "tenant %q has no ACME account key yet; the key is created with the first issuer", tenant)
	}
	in, err := s.rotationOf(c, st)
	if err != nil {
		return nil, err
	}
	key, err := s.newAccount(tenant, old.GetThumbprint())
	if err != nil {
		return nil, err
	}
	command := &fsmpb.Command{Op: &fsmpb.Command_PutAccount{PutAccount: key}}
	if command.Idempotency, err = c.IdempotencyKey(in.sum); err != nil {
		return nil, err
	}
	// Registering uses up a single-use binding, so skip it for a replay or a write that would fail.
	_, tried, err := s.node.DryRun(c, command)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Ctx), s.node.RequestLimit)
	defer cancel()
	c.Ctx = ctx
	out := wire.KeyRotated{Fleets: []wire.RouteRevision{}}
	if !tried.GetReplayed() {
		if out.Warnings, err = s.registerAccounts(c, st, in, key); err != nil {
			return nil, err
		}
	}
	r, err := s.node.ProposeWithoutKey(c, command)
	if err != nil {
		return nil, err
	}
	if !r.GetReplayed() {
		out.Warnings = slices.Concat(out.Warnings, s.storeBinding(c, in.rebound),
			s.replaceThumbprint(c, tenant, old.GetThumbprint(), key.Thumbprint), s.closeAccounts(ctx, st, old))
	}
	st = s.node.StateAfter(c, &fsmpb.Result{Index: c.Index})
	account, _ := st.Account(tenant)
	out.Index, out.Thumbprint = r.GetIndex(), account.GetThumbprint()
	for f := range st.Fleets(tenant, "") {
		if rev, _ := st.Revision(tenant, f.GetName(), 0); len(containing(rev, out.Thumbprint)) > 0 {
			out.Fleets = append(out.Fleets, wire.RouteRevision{Fleet: f.GetName(), Revision: f.GetRevision()})
		}
	}
	return &rest.Response{Body: out}, nil
}

// rotationOf reads a request. Without the query parameter issuer, the body is ignored, since
// released clients send an empty one without a Content-Type.
func (s *Service) rotationOf(c *rest.Call, st *fsm.State) (out rotation, err error) {
	tenant, name := c.Param("tenant"), c.Query.Get("issuer")
	if out.force, err = c.QueryBool("force"); err != nil || name == "" {
		return out, err
	}
	raw, err := c.Body()
	if err != nil {
		return out, rest.RedactSyntaxError(err)
	}
	var in wire.KeyRotation
	d := rest.DecodeBody(raw, &in)
	if in.EAB == nil {
		d.Fail(wire.CodeInvalid, "eab", "a value is required when the \"issuer\" query parameter is set")
	} else if decodeExternalAccount(d, in.EAB); in.EAB.Key == "" {
		d.Fail(wire.CodeInvalid, "eab.key", "a value is required")
	}
	if err := d.Err(); err != nil {
		return out, err
	}
	issuer, ok := st.Issuer(tenant, name)
	if !ok {
		return out, problem.New(wire.CodeIssuerNotFound, "tenant %q has no issuer %q", tenant, name)
	}
	if issuer.GetSpec().GetLocal() != nil {
		return out, problem.InvalidParameter("issuer", "%q is a local CA, which has no external account binding", name)
	}
	out.rebound = proto.CloneOf(issuer)
	spec := out.rebound.Spec
	spec.EabKid = in.EAB.KID
	spec.Sealed, spec.KeyId = s.deps.Sealer.Seal(tenant, fsm.SealedIssuer(name), []byte(in.EAB.Key))
	out.sum, err = seal.BodyDigest(s.deps.Sealer, raw)
	return out, err
}

// issuersByCA groups a tenant's issuers by directory, since they share the account there. CAs that
// need a binding come last, and the new binding last of all, so that another CA's failure does not
// waste it.
func issuersByCA(st *fsm.State, tenant string, rebound *fsmpb.Issuer) (groups [][]*fsmpb.Issuer) {
	for _, x := range acmeIssuers(st, tenant) {
		sameCA := func(y *fsmpb.Issuer) bool { return x.GetSpec().GetDirectory() == y.GetSpec().GetDirectory() }
		switch i := slices.IndexFunc(groups, func(g []*fsmpb.Issuer) bool { return sameCA(g[0]) }); {
		case rebound != nil && sameCA(rebound):
		case i < 0:
			groups = append(groups, []*fsmpb.Issuer{x})
		case x.GetSpec().GetEabKid() != "":
			groups[i] = slices.Insert(groups[i], 0, x)
		default:
			groups[i] = append(groups[i], x)
		}
	}
	slices.SortStableFunc(groups, func(a, b []*fsmpb.Issuer) int {
		return strings.Compare(a[0].GetSpec().GetEabKid(), b[0].GetSpec().GetEabKid()) // empty first
	})
	if rebound != nil {
		groups = append(groups, []*fsmpb.Issuer{rebound})
	}
	return groups
}

// registerAccounts registers a new key with the CAs of all issuers. A failure is an error, or with
// force a warning.
func (s *Service) registerAccounts(c *rest.Call, st *fsm.State, in rotation, key *fsmpb.PutAccount) ([]wire.FieldError, error) {
	if mode := st.ReadOnly(); mode != nil {
		return nil, fsm.Refusal(fsm.CodeReadOnly, "%s", fsm.ReadOnlyReason(mode))
	}
	if s.deps.RegisterAccount == nil {
		return nil, nil
	}
	c.EndTurn()
	ctx, cancel := context.WithTimeout(c.Ctx, s.node.RequestLimit/3) // leave time for the remaining steps
	defer cancel()
	account := &fsmpb.Account{Tenant: key.Tenant, Sealed: key.Sealed, KeyId: key.KeyId, Thumbprint: key.Thumbprint}
	var warnings []wire.FieldError
	used := ""
	for _, group := range issuersByCA(st, key.Tenant, in.rebound) {
		issuer, err := s.registerWithAny(ctx, group, account)
		bound := issuer.GetSpec().GetEabKid() != ""
		if err == nil {
			if bound {
				used += fmt.Sprintf(" This attempt already used the external account binding of issuer %q; if that binding is single-use, replace it too.", issuer.Name)
			}
			continue
		}
		failure := fmt.Sprintf("issuer %q did not register the new account key (%v)", issuer.Name, err)
		advice := "Fix or delete the issuer."
		switch {
		case bound && in.force:
			advice = "If the issuer's external account binding is single-use, set a new one (ecpctl issuers put --eab-kid)."
		case bound:
			advice = "If the issuer's external account binding is single-use, pass a new one (--eab-kid and --eab-key-file)."
		}
		if !in.force {
			return nil, problem.New(wire.CodeRegistrationFailed,
				"%s, so nothing was changed. %s%s If the key was stolen, rotate it anyway with --force", failure, advice, used)
		}
		warnings = append(warnings, wire.FieldError{Detail: failure + ", so its renewals may fail. " + advice})
	}
	return warnings, nil
}

// registerWithAny registers a key through the first of a CA's issuers that works, and returns that
// issuer. If none works, it returns the first issuer and its error.
func (s *Service) registerWithAny(ctx context.Context, issuers []*fsmpb.Issuer, key *fsmpb.Account) (*fsmpb.Issuer, error) {
	var first error
	for _, issuer := range issuers {
		err := s.deps.RegisterAccount(ctx, issuer, key)
		if err == nil {
			return issuer, nil
		}
		first = cmp.Or(first, err)
	}
	return issuers[0], first
}

// storeBinding stores an issuer's new external account binding. It returns a warning if it cannot.
func (s *Service) storeBinding(c *rest.Call, rebound *fsmpb.Issuer) []wire.FieldError {
	// The issuer may have been changed or deleted while the CAs were being contacted.
	now, ok := s.node.State().Issuer(rebound.GetTenant(), rebound.GetName())
	if rebound == nil || !ok {
		return nil
	}
	spec := proto.CloneOf(now.Spec)
	spec.EabKid, spec.Sealed, spec.KeyId = rebound.Spec.EabKid, rebound.Spec.Sealed, rebound.Spec.KeyId
	command := &fsmpb.PutIssuer{Tenant: now.Tenant, Name: now.Name, Spec: spec}
	if _, err := s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_PutIssuer{PutIssuer: command}}); err != nil {
		return []wire.FieldError{{Detail: fmt.Sprintf(
			"issuer %q still has its old external account binding (%s); set the new one with ecpctl issuers put", now.Name, problem.From(err).Detail)}}
	}
	return nil
}

// closeAccounts closes a tenant's old account at the authorities of its issuers. It returns those that have not done it.
func (s *Service) closeAccounts(ctx context.Context, st *fsm.State, old *fsmpb.Account) (failed []wire.FieldError) {
	if s.deps.CloseAccount == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.node.RequestLimit/2) // so that there is an answer
	defer cancel()
	closed := map[string]bool{}
	for _, issuer := range acmeIssuers(st, old.GetTenant()) {
		directory := issuer.GetSpec().GetDirectory()
		if closed[directory] {
			continue
		}
		closed[directory] = true
		if err := s.deps.CloseAccount(ctx, issuer.GetSpec(), old); err != nil {
			failed = append(failed, wire.FieldError{Detail: fmt.Sprintf(
				"%s did not deactivate the old account (%v). Until that account's authorisations for your domains expire, "+
					"anyone with the old key can obtain certificates from this CA: "+
					"ask the CA to deactivate the account with the key thumbprint %s", directory, err, old.GetThumbprint())})
		}
	}
	return failed
}

// replaceThumbprint makes a revision of each fleet whose route has the old thumbprint. It returns the fleets where that
// has failed.
func (s *Service) replaceThumbprint(c *rest.Call, tenant, old, now string) (failed []wire.FieldError) {
	for f := range s.node.State().Fleets(tenant, "") {
		if err := s.replaceIn(c, tenant, f.GetName(), old, now); err != nil {
			failed = append(failed, wire.FieldError{Detail: fmt.Sprintf(
				"fleet %s still has the old HTTP-01 challenge route (%s); run: ecpctl certificates route --fleet %[1]s --apply", f.GetName(), problem.From(err).Detail)})
		}
	}
	return failed
}

// replaceIn replaces a thumbprint in a fleet's resources. It retries if the fleet changes meanwhile.
func (s *Service) replaceIn(c *rest.Call, tenant, fleet, old, now string) error {
	for {
		rev, ok := s.node.State().Revision(tenant, fleet, 0)
		if !ok {
			return nil
		}
		// The generated routes and the inputs of their translation change together, so they stay
		// consistent with the documents.
		change := &fsmpb.ChangeFleet{
			Tenant: tenant, Fleet: fleet, ExpectRevision: proto.Uint64(rev.Info.GetRevision()), Message: "new ACME account key",
			Translated: rev.HasDocuments(),
		}
		for _, res := range containing(rev, old) {
			var body []byte
			if rev.IsGenerated(res.Name) {
				body = gateway.ReplaceThumbprint(res.Body, old, now)
			} else {
				body = bytes.ReplaceAll(res.Body, []byte(old), []byte(now)) // all thumbprints have the same length
			}
			if !bytes.Equal(body, res.Body) {
				res = proto.CloneOf(res)
				res.Body, res.Hash = body, fsm.ResourceHash(body, res.Aliases, res.TtlMs)
				change.Upsert = append(change.Upsert, res)
			}
		}
		if change.Upsert == nil {
			return nil
		}
		err := s.deps.Pipeline.SubmitSideEffect(c, change)
		if fsm.CodeOf(err) != fsm.CodeRevisionConflict {
			return err
		}
		if _, err := s.node.ConfirmedState(c.Ctx); err != nil {
			return err
		}
	}
}

// containing returns the resources of a revision that contain a text, except for documents, which
// only their authors change. rev may be nil.
func containing(rev *fsm.Revision, text string) (found []*fsmpb.Resource) {
	for _, url := range rev.Types() {
		if url == fsm.TypeDocument {
			continue
		}
		for res := range rev.Resources(url) {
			if bytes.Contains(res.GetBody(), []byte(text)) {
				found = append(found, res)
			}
		}
	}
	return found
}
