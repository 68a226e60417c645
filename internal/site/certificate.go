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
	Renewals

	HasEndpoints(ctx context.Context, service string) (bool, error)
	Secret(ctx context.Context, name string) (*wire.Secret, error)
	Issuers(ctx context.Context) ([]wire.Issuer, error)

	PutIssuer(ctx context.Context, name string, in wire.IssuerPut) error
	PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error
}

// Renewals is the part of a [Tenant] that [Change.ReleaseCertificate] needs.
type Renewals interface {
	Certificate(ctx context.Context, name string) (*wire.ManagedCertificate, error)
	// FleetUsingSecret returns a fleet whose newest revision references a secret, or "".
	FleetUsingSecret(ctx context.Context, name string) (string, error)
	// ReleaseCertificate deletes a certificate so that undoing the fleet's change can restore it.
	ReleaseCertificate(ctx context.Context, name, fleet string) error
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

// ReleaseError is the error of [Change.ReleaseCertificate].
type ReleaseError struct {
	// Names are the certificates that could not be released. Only those are safe to delete by hand: the
	// site may still use its own, and another site may use one that this site has dropped.
	Names []string
	// cause is the first failure.
	cause error
}

func (e *ReleaseError) Error() string {
	return fmt.Sprintf("release the certificate %s: %v", strings.Join(e.Names, ", "), e.cause)
}

func (e *ReleaseError) Unwrap() error { return e.cause }

// DeleteCommand returns the command line that completes the release.
func (e *ReleaseError) DeleteCommand() string {
	commands := make([]string, len(e.Names))
	for i, name := range e.Names {
		commands[i] = "ecpctl certificates delete " + wire.ShellWord(name)
	}
	return strings.Join(commands, " && ")
}

// add records the result of releasing one certificate.
func (e *ReleaseError) add(name string, err error) {
	if err != nil {
		e.Names = append(e.Names, name)
		e.cause = cmp.Or(e.cause, err)
	}
}

// ReleaseCertificate stops renewing the certificates that the site no longer uses, unless something
// else does. This step comes last, so that a failed change cannot leave a site without renewals.
// Any error is a [*ReleaseError].
func (c *Change) ReleaseCertificate(ctx context.Context, t Renewals) error {
	failure := &ReleaseError{}
	failure.add(c.Host, c.releaseMain(ctx, t))
	if IsAutomatic(c.Result.Previous) {
		for _, alias := range c.Result.Previous.Alias {
			failure.add(alias, c.releaseAlias(ctx, t, alias))
		}
	}
	if failure.cause != nil {
		return failure
	}
	return nil
}

func (c *Change) releaseAlias(ctx context.Context, t Renewals, alias string) error {
	if IsAutomatic(c.Result.Spec) && slices.Contains(c.Result.Spec.Alias, alias) {
		return nil
	}
	x, err := t.Certificate(ctx, alias)
	if err != nil || x == nil {
		return err
	}
	return c.stopRenewal(ctx, t, alias)
}

func (c *Change) releaseMain(ctx context.Context, t Renewals) error {
	if c.Patch != nil && (c.Patch.TLS == nil || c.Patch.TLS.Mode == wire.TLSAuto) {
		return nil
	}
	name := c.Host
	x, err := t.Certificate(ctx, name)
	switch {
	case err != nil || x == nil:
		return err
	case IsAutomatic(c.Result.Spec):
		c.notice("tls.secret", "renewals still replace the secret %s; to keep your own certificate in it, run: ecpctl certificates delete %s",
			name, wire.ShellWord(name))
	// After an interrupted run, only its settings show that the certificate was ordered for the site.
	case IsAutomatic(c.Result.Previous), slices.Equal(x.Names, []string{name}) && slices.Contains(x.Fleets, c.Fleet):
		return c.stopRenewal(ctx, t, name)
	}
	return nil
}

// IsAutomatic reports whether a site, which may be nil, has a managed certificate of its own.
func IsAutomatic(spec *wire.SiteSpec) bool {
	return spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto
}

// AutomaticNames returns the host of the site whose ListenerSet has an ID, and those of its names that
// use the secret that a managed certificate of their own would have.
func AutomaticNames(id string, documents Lookup) (host string, automatic []string) {
	if !strings.HasPrefix(id, "ListenerSet/") {
		return "", nil
	}
	s := site{documents.hostOf(documents.find(id)), documents}
	if secret, _ := s.secret(); s.host == "" || secret != s.host {
		return "", nil
	}
	automatic = []string{s.host}
	secrets := s.aliasSecrets()
	for _, alias := range s.aliases() {
		if secrets[alias] == alias {
			automatic = append(automatic, alias)
		}
	}
	return s.host, automatic
}

// stopRenewal deletes one of the site's managed certificates, unless a fleet uses its secret.
func (c *Change) stopRenewal(ctx context.Context, t Renewals, name string) error {
	if c.DryRun {
		c.record("certificate %s would no longer be renewed, unless something else uses it", name)
		return nil
	}
	fleet, err := t.FleetUsingSecret(ctx, name)
	if err != nil {
		return err
	}
	if fleet != "" {
		c.record("certificate %s is still renewed, because fleet %s uses it", name, fleet)
		return nil
	}
	if err := t.ReleaseCertificate(ctx, name, c.Fleet); err != nil {
		return err
	}
	if name == c.Host {
		c.Result.CertificateDeleted = name
	}
	c.record("certificate %s is no longer renewed; its secret is kept", name)
	return nil
}

func (c *Change) record(format string, args ...any) {
	c.Result.Actions = append(c.Result.Actions, fmt.Sprintf(format, args...))
}

func (c *Change) notice(field, format string, args ...any) {
	c.Result.Notices = append(c.Result.Notices, wire.FieldError{Path: field, Detail: fmt.Sprintf(format, args...)})
}
