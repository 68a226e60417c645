package site

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// Tenant gives access to what a site needs outside its fleet, with the caller's permissions. Secret
// and Certificate return nil for a missing object.
type Tenant interface {
	HasEndpoints(ctx context.Context, service string) (bool, error)
	Secret(ctx context.Context, name string) (*wire.Secret, error)
	Certificate(ctx context.Context, name string) (*wire.ManagedCertificate, error)
	Issuers(ctx context.Context) ([]wire.Issuer, error)

	PutIssuer(ctx context.Context, name string, in wire.IssuerPut) error
	PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error
}

// CheckReferences checks the service and the secret that the change names.
func (p *Plan) CheckReferences(ctx context.Context, t Tenant) error {
	if p.patch == nil {
		return nil
	}
	if err := p.checkServices(ctx, t); err != nil {
		return err
	}
	if p.tls != nil && p.tls.Mode == wire.TLSSecret {
		secret, err := t.Secret(ctx, p.secret)
		if err != nil {
			return err
		}
		if secret == nil {
			return refuse(wire.CodeSecretNotFound, "tls.secret", "tenant %q has no secret %q; store the certificate first: "+
				"ecpctl secrets put %s --cert FILE --key FILE", p.change.Result.Tenant, p.secret, wire.ShellWord(p.secret))
		}
	}
	return p.checkAliasCertificates(ctx, t)
}

// checkAliasCertificates refuses to give an alias a certificate that is not valid for it.
func (p *Plan) checkAliasCertificates(ctx context.Context, t Tenant) error {
	if p.isAutomatic() || p.change.Force {
		return nil
	}
	old, secrets := p.before.aliasSecrets(), p.after.aliasSecrets()
	for _, alias := range slices.Sorted(maps.Keys(secrets)) {
		name := secrets[alias]
		if old[alias] == name {
			continue
		}
		dnsNames, known, err := certificateNames(ctx, t, name)
		if err != nil {
			return err
		}
		if known && !names.CertificateCovers(dnsNames, alias) {
			return invalid("alias", "the certificate in secret %s is not valid for the alias %s; store one that includes that name first: "+
				"ecpctl secrets put %s --cert FILE --key FILE", name, alias, wire.ShellWord(name))
		}
	}
	return nil
}

// certificateNames returns the names of the certificate that a secret has, or that has been ordered for
// it. They are unknown for a file on the proxies, for example.
func certificateNames(ctx context.Context, t Tenant, name string) (dnsNames []string, known bool, err error) {
	ordered, err := t.Certificate(ctx, name)
	if err != nil {
		return nil, false, err
	}
	if ordered != nil {
		return ordered.Names, true, nil
	}
	secret, err := t.Secret(ctx, name)
	if err != nil || secret == nil || len(secret.Certificates) == 0 {
		return nil, false, err
	}
	return secret.Certificates[0].DNSNames, true, nil
}

func (p *Plan) asksForAutomatic() bool { return p.tls != nil && p.tls.Mode == wire.TLSAuto }

// OrdersCertificate reports whether [Plan.OrderCertificate] must come before the change. Call that
// only after a dry run has succeeded, which must assume [Plan.OrderedSecrets].
func (p *Plan) OrdersCertificate() bool { return len(p.OrderedSecrets()) > 0 }

// OrderedSecrets returns the secrets that [Plan.OrderCertificate] creates if they are missing. Each is
// named after the site or one of its aliases.
func (p *Plan) OrderedSecrets() (secrets []string) {
	if p.patch == nil || !p.isAutomatic() {
		return nil
	}
	aliases := p.addedAliases()
	if p.asksForAutomatic() {
		secrets = []string{p.change.Host}
		aliases = p.after.aliases()
	}
	used := p.after.aliasSecrets()
	for _, alias := range aliases {
		if used[alias] == alias {
			secrets = append(secrets, alias)
		}
	}
	return secrets
}

// OrderCertificate ensures that the site and its aliases have managed certificates that the fleet may
// use. It reads the current state first, so another run completes an interrupted one.
func (p *Plan) OrderCertificate(ctx context.Context, t Tenant) error {
	if len(p.OrderedSecrets()) > 1 && !p.change.DryRun {
		// An alias may need another issuer. Its refusal must not leave the other certificates behind.
		trial := *p.change
		trial.DryRun = true
		trial.Result = wire.SiteChanged{}
		if err := p.orderAll(ctx, t, &trial); err != nil {
			return err
		}
	}
	return p.orderAll(ctx, t, p.change)
}

func (p *Plan) orderAll(ctx context.Context, t Tenant, c *Change) error {
	o := &order{Change: c, tenant: t, named: cmp.Or(p.tls, &wire.SiteTLS{}).Issuer}
	main, err := t.Certificate(ctx, c.Host)
	if err != nil {
		return err
	}
	if main != nil {
		o.issuer = main.Issuer
	}
	for _, name := range p.OrderedSecrets() {
		if err := o.ensure(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// order is the ordering of a site's certificates.
type order struct {
	*Change

	tenant Tenant
	// named is the issuer in the patch, and issuer that of the main name. Both may be "".
	named, issuer string
	// planned is the issuer that a dry run would have created, or "".
	planned string
}

func (o *order) ensure(ctx context.Context, name string) error {
	old, err := o.tenant.Certificate(ctx, name)
	switch {
	case err != nil:
		return err
	case old == nil:
		return o.create(ctx, name)
	case !names.CertificateCovers(old.Names, name):
		return refuse(wire.CodeSecretTaken, "tls", "the certificate %s exists, but does not include that name; add the name first: "+
			"ecpctl certificates put %s --names %s", name, wire.ShellWord(name), wire.ShellWord(strings.Join(append(old.Names, name), ",")))
	}
	if err := o.keepIssuer(ctx, name, old); err != nil {
		return err
	}
	if fleets := includingFleet(old.Fleets, o.Fleet); len(fleets) > len(old.Fleets) {
		in := wire.ManagedCertificatePut{Names: old.Names, Issuer: old.Issuer, Profile: old.Profile, Fleets: fleets}
		return o.put(ctx, name, in, "extended to fleet "+o.Fleet)
	}
	return nil
}

// includingFleet returns a secret's list of fleets with another one. The empty list means all.
func includingFleet(fleets []string, fleet string) []string {
	if len(fleets) == 0 || slices.Contains(fleets, fleet) {
		return fleets
	}
	return append(slices.Clone(fleets), fleet)
}

// create orders a new certificate. If its secret exists, the fleets that may use the
// secret keep their access.
func (o *order) create(ctx context.Context, host string) error {
	in := wire.ManagedCertificatePut{Names: []string{host}, Fleets: []string{o.Fleet}}
	unless := ""
	secret, err := o.tenant.Secret(ctx, host)
	switch {
	case err != nil:
		return err
	case secret == nil:
	case secret.Kind != "tls_certificate":
		return refuse(wire.CodeSecretTaken, "tls", "the secret %s is not a TLS certificate, and the new certificate would replace it; "+
			`order one under another name with "ecpctl certificates put", and use that secret`, host)
	default:
		in.Fleets = includingFleet(secret.Fleets, o.Fleet)
		unless = ", unless the one in its secret can be reused"
	}
	if in.Issuer, err = o.chooseIssuer(ctx, host); err != nil {
		return err
	}
	o.issuer = cmp.Or(o.issuer, in.Issuer)
	if warning := WildcardWarning(host); warning != "" {
		o.notice("tls", "%s", warning)
	}
	return o.put(ctx, host, in, "ordered from issuer "+in.Issuer+unless)
}

func (o *order) put(ctx context.Context, host string, in wire.ManagedCertificatePut, outcome string) error {
	if o.DryRun {
		o.record("certificate %s would be %s", host, outcome)
		return nil
	}
	if err := o.tenant.PutCertificate(ctx, host, in); err != nil {
		return err
	}
	o.record("certificate %s %s", host, outcome)
	return nil
}

// IsAutomatic reports whether a site, which may be nil, has a managed certificate of its own.
func IsAutomatic(spec *wire.SiteSpec) bool {
	return spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto
}

// ownSecrets returns the site's names that use the secret which a managed certificate of their own has.
func (s site) ownSecrets() []string {
	if secret, _ := s.secret(); secret != s.host {
		return nil
	}
	own := []string{s.host}
	secrets := s.aliasSecrets()
	for _, alias := range s.aliases() {
		if secrets[alias] == alias {
			own = append(own, alias)
		}
	}
	return own
}

func ownSecretsOnlyIn(s, other site) []string {
	others := other.ownSecrets()
	return slices.DeleteFunc(s.ownSecrets(), func(name string) bool { return slices.Contains(others, name) })
}

// AddedSecrets returns the secrets, named after the site or an alias, that the site uses only after the change.
func (p *Plan) AddedSecrets() []string { return ownSecretsOnlyIn(p.after, p.before) }

// DroppedSecrets is like [Plan.AddedSecrets], for those that the site no longer uses.
func (p *Plan) DroppedSecrets() []string { return ownSecretsOnlyIn(p.before, p.after) }

func (c *Change) record(format string, args ...any) {
	c.Result.Actions = append(c.Result.Actions, fmt.Sprintf(format, args...))
}

func (c *Change) notice(field, format string, args ...any) {
	c.Result.Notices = append(c.Result.Notices, wire.FieldError{Path: field, Detail: fmt.Sprintf(format, args...)})
}
