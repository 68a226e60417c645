package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
)

// firstIssuer is the name of the issuer that accept_terms creates. The nodes decide which CA it is.
const firstIssuer = "default"

// Tenant gives access to what a site needs outside its fleet, with the caller's permissions. Secret
// and Certificate return nil for a missing object.
type Tenant interface {
	HasEndpoints(ctx context.Context, service string) (bool, error)
	Secret(ctx context.Context, name string) (*wire.Secret, error)
	Certificate(ctx context.Context, name string) (*wire.ManagedCertificate, error)
	Issuers(ctx context.Context) ([]wire.Issuer, error)
	// FleetUsingSecret returns a fleet whose newest revision references a secret, or "".
	FleetUsingSecret(ctx context.Context, name string) (string, error)

	PutIssuer(ctx context.Context, name string, in wire.IssuerPut) error
	PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) error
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
	if p.tls == nil || p.tls.Mode != wire.TLSSecret {
		return nil
	}
	secret, err := t.Secret(ctx, p.secret)
	if err == nil && secret == nil {
		return refuse(wire.CodeSecretNotFound, "tls.secret", "tenant %q has no secret %q; store the certificate first: "+
			"ecpctl secrets put %s --cert FILE --key FILE", p.change.Result.Tenant, p.secret, wire.ShellWord(p.secret))
	}
	return err
}

// OrdersCertificate reports whether [Plan.OrderCertificate] must come before the change. Call that
// only after a dry run has succeeded, which must assume [Plan.OrderedSecrets].
func (p *Plan) OrdersCertificate() bool { return p.tls != nil && p.tls.Mode == wire.TLSAuto }

// OrderedSecrets returns the secrets that [Plan.OrderCertificate] creates if they are missing.
func (p *Plan) OrderedSecrets() []string {
	if !p.OrdersCertificate() {
		return nil
	}
	return []string{p.change.Host}
}

// OrderCertificate ensures that the site has a managed certificate that the fleet may use. It reads
// the current state first, so another run completes an interrupted one.
func (p *Plan) OrderCertificate(ctx context.Context, t Tenant) error {
	c, name := p.change, p.change.Host
	old, err := t.Certificate(ctx, name)
	switch {
	case err != nil:
		return err
	case old == nil:
		return c.createCertificate(ctx, t, p.tls.Issuer)
	case !names.CertificateCovers(old.Names, name):
		return refuse(wire.CodeSecretTaken, "tls", "the certificate %s exists, but does not include that name; add the name first: "+
			"ecpctl certificates put %s --names %s", name, wire.ShellWord(name), wire.ShellWord(strings.Join(append(old.Names, name), ",")))
	case p.tls.Issuer != "" && p.tls.Issuer != old.Issuer:
		c.notice("tls.issuer", "certificate %s keeps its issuer %s; to change it, run: ecpctl certificates put %s --issuer %s",
			name, old.Issuer, wire.ShellWord(name), wire.ShellWord(p.tls.Issuer))
	}
	if fleets := includingFleet(old.Fleets, c.Fleet); len(fleets) > len(old.Fleets) {
		in := wire.ManagedCertificatePut{Names: old.Names, Issuer: old.Issuer, Profile: old.Profile, Fleets: fleets}
		return c.putCertificate(ctx, t, in, "extended to fleet "+c.Fleet)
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

// createCertificate orders a new certificate. If its secret exists, the fleets that may use the
// secret keep their access.
func (c *Change) createCertificate(ctx context.Context, t Tenant, issuer string) error {
	in := wire.ManagedCertificatePut{Names: []string{c.Host}, Fleets: []string{c.Fleet}}
	unless := ""
	secret, err := t.Secret(ctx, c.Host)
	switch {
	case err != nil:
		return err
	case secret == nil:
	case secret.Kind != "tls_certificate":
		return refuse(wire.CodeSecretTaken, "tls", "the secret %s is not a TLS certificate, and the new certificate would replace it; "+
			`order one under another name with "ecpctl certificates put", and use that secret`, c.Host)
	default:
		in.Fleets = includingFleet(secret.Fleets, c.Fleet)
		unless = ", unless the one in its secret can be reused"
	}
	if in.Issuer, err = c.chooseIssuer(ctx, t, issuer); err != nil {
		return err
	}
	if isPrivateName(c.Host) {
		c.notice("tls", "%s is not a public name, so Let's Encrypt and other public CAs will not issue its certificate; "+
			"unless issuer %s is a private CA, use a secret or no TLS", c.Host, in.Issuer)
	}
	return c.putCertificate(ctx, t, in, "ordered from issuer "+in.Issuer+unless)
}

func (c *Change) putCertificate(ctx context.Context, t Tenant, in wire.ManagedCertificatePut, outcome string) error {
	if c.DryRun {
		c.record("certificate %s would be %s", c.Host, outcome)
		return nil
	}
	if err := t.PutCertificate(ctx, c.Host, in); err != nil {
		return err
	}
	c.record("certificate %s %s", c.Host, outcome)
	return nil
}

// chooseIssuer returns the issuer for a new certificate, and creates the tenant's first one.
func (c *Change) chooseIssuer(ctx context.Context, t Tenant, name string) (string, error) {
	all, err := t.Issuers(ctx)
	if err != nil {
		return "", err
	}
	var names []string
	usesDNS := map[string]bool{}
	for _, x := range all {
		names, usesDNS[x.Name] = append(names, x.Name), x.DNS != nil
	}
	if name == "" && len(names) == 1 {
		name = names[0]
	}
	email := c.Patch.Email
	switch {
	case len(names) > 0 && name == "":
		return "", invalid("tls.issuer", "an issuer is required, because the tenant has several issuers: %s", strings.Join(names, ", "))
	case len(names) > 0 && !slices.Contains(names, name):
		return "", invalid("tls.issuer", "there is no issuer %q; use one of: %s", name, strings.Join(names, ", "))
	case strings.HasPrefix(c.Host, "*.") && !usesDNS[name]:
		return "", refuse(wire.CodeIssuerNotFound, "tls.issuer", "a certificate for the wildcard %s needs an issuer with DNS-01 settings", c.Host)
	case len(names) > 0:
		if email != "" && !slices.ContainsFunc(all, func(x wire.Issuer) bool { return x.Email == email }) {
			c.notice("email", "the email address has no effect on the existing issuer; run: ecpctl issuers put %s --accept-terms --email %s",
				wire.ShellWord(name), wire.ShellWord(email))
		}
		return name, nil
	case !c.Patch.AcceptTerms:
		return "", invalid("accept_terms", "the tenant has no certificate issuer yet, and creating one requires that you accept "+
			"the terms of service of its CA (usually Let's Encrypt)")
	}
	name = cmp.Or(name, firstIssuer)
	if c.DryRun {
		if c.plansIssuer() {
			c.record("issuer %s would be created", name)
		}
		return name, nil
	}
	if err := t.PutIssuer(ctx, name, wire.IssuerPut{Email: email, AcceptTerms: true}); err != nil {
		return "", err
	}
	c.Result.IssuerCreated = name
	c.record("issuer %s created", name)
	return name, nil
}

// ReleaseCertificate stops renewing the certificate that the site no longer uses, unless something
// else does. This step comes last, so that a failed change cannot leave a site without renewals.
func (c *Change) ReleaseCertificate(ctx context.Context, t Tenant) error {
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
		return c.stopRenewal(ctx, t)
	}
	return nil
}

// IsAutomatic reports whether a site, which may be nil, has a managed certificate of its own.
func IsAutomatic(spec *wire.SiteSpec) bool {
	return spec != nil && spec.TLS != nil && spec.TLS.Mode == wire.TLSAuto
}

// AutomaticHost returns the host of the site whose ListenerSet has an ID, if the site uses the secret
// that a managed certificate of its own would have. Otherwise it returns "".
func AutomaticHost(id string, documents Lookup) string {
	if !strings.HasPrefix(id, "ListenerSet/") || !documents.find(id).isManaged() {
		return ""
	}
	for _, l := range documents.find(id).Spec.Listeners {
		s := site{l.Hostname, documents}
		if secret, _ := s.secret(); secret == s.host && s.id("ListenerSet") == id {
			return s.host
		}
	}
	return ""
}

// stopRenewal deletes the site's managed certificate, unless a fleet uses its secret.
func (c *Change) stopRenewal(ctx context.Context, t Tenant) error {
	if c.DryRun {
		c.record("certificate %s would no longer be renewed, unless something else uses it", c.Host)
		return nil
	}
	fleet, err := t.FleetUsingSecret(ctx, c.Host)
	if err != nil {
		return err
	}
	if fleet != "" {
		c.record("certificate %s is still renewed, because fleet %s uses it", c.Host, fleet)
		return nil
	}
	if err := t.ReleaseCertificate(ctx, c.Host, c.Fleet); err != nil {
		return err
	}
	c.Result.CertificateDeleted = c.Host
	c.record("certificate %s is no longer renewed; its secret is kept", c.Host)
	return nil
}

func (c *Change) record(format string, args ...any) {
	c.Result.Actions = append(c.Result.Actions, fmt.Sprintf(format, args...))
}

func (c *Change) notice(field, format string, args ...any) {
	c.Result.Notices = append(c.Result.Notices, wire.FieldError{Path: field, Detail: fmt.Sprintf(format, args...)})
}

// isPrivateName reports whether a host is in a domain that does not exist in the public DNS.
func isPrivateName(host string) bool {
	i := strings.LastIndexByte(host, '.')
	return i < 0 || slices.Contains([]string{"localhost", "local", "internal", "lan", "arpa", "test", "example", "invalid"}, host[i+1:])
}
