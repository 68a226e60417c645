package site

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// firstIssuer is the name of the issuer that accept_terms creates. The nodes decide which CA it is.
const firstIssuer = "default"

// issuers are a tenant's issuers, by kind.
type issuers struct {
	names []string
	local LocalIssuers
	acme  []wire.Issuer
}

func (o *order) issuers(ctx context.Context) (issuers, error) {
	list, err := o.tenant.Issuers(ctx)
	all := issuers{local: LocalIssuers{}}
	for _, x := range list {
		all.names = append(all.names, x.Name)
		if x.Local != nil {
			all.local[x.Name] = x.Local.Domains
		} else {
			all.acme = append(all.acme, x)
		}
	}
	return all, err
}

// chooseIssuer returns the issuer for a new certificate, and creates the tenant's first ACME issuer.
// A local CA counts only if the patch names it, or if it covers the host.
func (o *order) chooseIssuer(ctx context.Context, host string) (string, error) {
	all, err := o.issuers(ctx)
	if err != nil {
		return "", err
	}
	if name, err := o.chooseLocal(all.local, host); name != "" || err != nil {
		return name, err
	}
	name, err := o.chooseACME(ctx, all, host)
	if err == nil && isPrivateName(host) {
		o.notice("tls", "%s is not a public name, so Let's Encrypt and other public CAs will not issue its certificate; "+
			"unless issuer %s is a private CA, use a secret, no TLS or a local CA: %s", host, name, moveCommands(all, host))
	}
	return name, err
}

// keepIssuer reports that an existing certificate stays with its issuer, if the user may expect otherwise.
func (o *order) keepIssuer(ctx context.Context, name string, old *wire.ManagedCertificate) error {
	all, _ := o.issuers(ctx) // a fleet's operator cannot list them, and needs none here
	wanted := o.named
	_, isLocal := all.local[old.Issuer]
	awaitsACME := !isLocal && old.Status.State != wire.CertificateValid
	if covering := all.local.Covering(old.Names...); wanted == "" && awaitsACME && len(covering) > 0 {
		wanted = covering[0]
	}
	if wanted == "" || wanted == old.Issuer {
		return nil
	}
	switch refusal := all.local.Refusal(wanted, name); {
	case refusal == "":
		o.notice("tls.issuer", "certificate %s keeps its issuer %s; to change it, run: %s", name, old.Issuer, moveCommand(name, wanted))
	case name == o.Host: // an alias may well have another issuer than the main name
		return invalid("tls.issuer", "%s, and another issuer is needed", refusal)
	}
	return nil
}

func moveCommand(certificate, issuer string) string {
	return "ecpctl certificates put " + wire.ShellWord(certificate) + " --issuer " + wire.ShellWord(issuer)
}

// moveCommands returns the commands that move the certificate of a private name to a local CA.
func moveCommands(all issuers, host string) string {
	if covering := all.local.Covering(host); len(covering) > 0 {
		return moveCommand(host, covering[0])
	}
	return LocalCommand(host, all.names) + " && " + moveCommand(host, unusedName(suggestedIssuer, all.names))
}

// chooseLocal returns the local CA for a host, or "" if the host needs an ACME issuer.
func (o *order) chooseLocal(local LocalIssuers, host string) (string, error) {
	if o.named != "" {
		if _, isLocal := local[o.named]; !isLocal {
			return "", nil
		}
		if refusal := local.Refusal(o.named, host); refusal != "" {
			return "", invalid("tls.issuer", "%s, and another issuer is needed", refusal)
		}
		return o.named, nil
	}
	if _, isLocal := local[o.issuer]; isLocal && local.Refusal(o.issuer, host) == "" {
		return o.issuer, nil // the clients of an alias already trust the main name's CA
	}
	switch covering := local.Covering(host); len(covering) {
	case 0:
		return "", nil
	case 1:
		return covering[0], nil
	default:
		return "", invalid("tls.issuer", "%s", LocalTie(host, covering))
	}
}

func (o *order) chooseACME(ctx context.Context, all issuers, host string) (string, error) {
	var names []string
	usesDNS := map[string]bool{}
	for _, x := range all.acme {
		names = append(names, x.Name)
		usesDNS[x.Name] = x.DNS != nil
	}
	name := o.named
	if name == "" && slices.Contains(names, o.issuer) {
		name = o.issuer
	}
	if name == "" && len(names) == 1 {
		name = names[0]
	}
	advice := "" // it precedes a refusal, because ecpctl appends the flags that resolve the refusal itself
	if command := LocalCommand(host, all.names); command != "" {
		advice = host + ` is an internal name, so it probably needs a local CA: run "` + command + `" first. At present, `
	}
	isUnknown := name != "" && !slices.Contains(names, name)
	// Beside a local CA, an unknown name is probably a misspelling of it.
	wantsACME := o.Patch.AcceptTerms && len(all.local.Covering(host)) == 0
	mayCreate := len(names) == 0 && (wantsACME || len(all.local) == 0)
	switch {
	case len(names) > 0 && name == "":
		return "", invalid("tls.issuer", "%san issuer is required, because the tenant has several issuers: %s", advice, strings.Join(names, ", "))
	case isUnknown && !mayCreate:
		return "", invalid("tls.issuer", "there is no issuer %q; use one of: %s", name, strings.Join(all.names, ", "))
	case strings.HasPrefix(host, "*.") && !usesDNS[name]:
		return "", refuse(wire.CodeIssuerNotFound, "tls.issuer", "%sa certificate for the wildcard %s needs an issuer with DNS-01 settings", advice, host)
	case len(names) == 0:
		return o.createIssuer(ctx, all, host, advice)
	}
	email := o.Patch.Email
	if email != "" && !slices.ContainsFunc(all.acme, func(x wire.Issuer) bool { return x.Email == email }) {
		o.notice("email", "the email address has no effect on the existing issuer; run: ecpctl issuers put %s --accept-terms --email %s",
			wire.ShellWord(name), wire.ShellWord(email))
	}
	return name, nil
}

// createIssuer creates the tenant's first ACME issuer. advice precedes a refusal.
func (o *order) createIssuer(ctx context.Context, all issuers, host, advice string) (string, error) {
	if o.planned != "" {
		return o.planned, nil
	}
	if !o.Patch.AcceptTerms {
		missing := "the tenant has no certificate issuer yet"
		if len(all.local) > 0 {
			missing = "the tenant has no local CA for " + host + " and no ACME issuer yet"
		}
		return "", invalid("accept_terms", "%s%s, and creating one requires that you accept "+
			"the terms of service of its CA (usually Let's Encrypt)", advice, missing)
	}
	name := cmp.Or(o.named, unusedName(firstIssuer, all.names))
	if o.DryRun {
		if o.plansIssuer() {
			o.record("issuer %s would be created", name)
		}
		o.planned = name
		return name, nil
	}
	if err := o.tenant.PutIssuer(ctx, name, wire.IssuerPut{Email: o.Patch.Email, AcceptTerms: true}); err != nil {
		return "", err
	}
	o.Result.IssuerCreated = name
	o.record("issuer %s created", name)
	return name, nil
}
