package site

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/internal/site"
)

// certificatesOnlyIn returns the automatic certificates that one version of a site has and another
// lacks. Either may be nil.
func certificatesOnlyIn(host string, spec, other *wire.SiteSpec) []string {
	if !site.IsAutomatic(spec) {
		return nil
	}
	if !site.IsAutomatic(other) {
		return append([]string{host}, spec.Alias...)
	}
	return slices.DeleteFunc(slices.Clone(spec.Alias), func(alias string) bool { return slices.Contains(other.Alias, alias) })
}

// unusedCertificates returns the certificates that the change has taken from their sites.
func (r *setRun) unusedCertificates() (names []string) {
	for _, o := range r.result.Sites {
		names = append(names, certificatesOnlyIn(o.Host, o.Previous, o.Spec)...)
	}
	return names
}

// noteKeptCertificates names certificates that were not released. Another run may not find them, because
// their sites no longer differ.
func (r *setRun) noteKeptCertificates(names []string) {
	if names != nil {
		r.Note("these certificates may still be renewed: %s; once no site needs one: ecpctl certificates delete NAME", cli.NameSome(names))
	}
}

// releaseCertificates stops renewing the certificates that the sites no longer use.
func (r *setRun) releaseCertificates(ctx context.Context) error {
	var actions []string
	var notices []wire.FieldError
	defer func() {
		r.sayLines(actions)
		r.advise(notices)
	}()
	for i := range r.result.Sites {
		o := &r.result.Sites[i]
		if len(certificatesOnlyIn(o.Host, o.Previous, o.Spec)) == 0 {
			continue
		}
		c := site.Change{Host: o.Host, Fleet: r.f.Fleet, Result: wire.SiteChanged{Previous: o.Previous, Spec: o.Spec}}
		if o.Spec != nil {
			c.Patch = &wire.SitePatch{SiteSpec: *o.Spec}
		}
		err := c.ReleaseCertificate(ctx, tenant{r.c})
		actions = append(actions, c.Result.Actions...)
		o.Actions = append(o.Actions, c.Result.Actions...)
		o.CertificateDeleted = c.Result.CertificateDeleted
		failure, failed := errors.AsType[*site.ReleaseError](err)
		if failed && client.CodeOf(err) == wire.CodeForbidden {
			notice := stillRenewed(failure)
			notices = append(notices, notice)
			o.Notices = append(o.Notices, notice)
		} else if err != nil {
			r.noteKeptCertificates(r.unusedCertificates())
			return err
		}
	}
	return nil
}

// stillRenewed is the notice for a caller who may change a site, but not its certificates. The change has
// succeeded, and repeating it would not help.
func stillRenewed(failure *site.ReleaseError) wire.FieldError {
	return wire.FieldError{Detail: fmt.Sprintf("the certificate for %s is still renewed, because stopping that needs the operator role "+
		"for the whole tenant; ask such an operator to run: %s", cli.NameSome(failure.Names), failure.DeleteCommand())}
}

// newCertificates returns the certificates that the change has given to sites.
func (r *setRun) newCertificates() (names []string) {
	for _, o := range r.result.Sites {
		names = append(names, certificatesOnlyIn(o.Host, o.Spec, o.Previous)...)
	}
	return names
}

// unissuedCertificates returns the new certificates, and those of the file's other sites that have none to serve.
// Without the latter, repeating a failed run would succeed.
func (r *setRun) unissuedCertificates(ctx context.Context) ([]string, error) {
	listed := map[string]bool{}
	for _, entry := range r.file.Set.Sites {
		isAutomatic := entry.TLS == nil || entry.TLS.Mode == wire.TLSAuto
		if entry.Delete || !isAutomatic || isPortSite(entry.Host) {
			continue
		}
		for _, name := range append([]string{entry.Host}, entry.Alias...) {
			host, _ := site.ParseHost(name) // the nodes have accepted it
			listed[host] = true
		}
	}
	if len(listed) == 0 {
		return nil, nil
	}
	names := r.newCertificates()
	for x, err := range r.c.Certificates(ctx) {
		if err != nil {
			return nil, err
		}
		isUsable := cli.TimeOrZero(x.Status.Expires).After(time.Now()) // even if its renewal fails
		if listed[x.Name] && !isUsable {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// unissuedHint says what works although a certificate was not issued.
func (r *setRun) unissuedHint() string {
	return "The sites have been applied, and the other sites do not wait for this certificate. " +
		"For the state of all certificates, run: ecpctl certificates list\n" +
		"To wait only for the rollout, omit --wait and then run: " +
		"ecpctl rollout status --fleet " + wire.ShellWord(r.f.Fleet) + r.TenantFlag() + " --watch"
}

// awaitCertificates waits until the sites' certificates are issued, and the proxies have them.
func (r *setRun) awaitCertificates(ctx context.Context) error {
	names, err := r.unissuedCertificates(ctx)
	if len(names) == 0 {
		return err
	}
	for _, name := range names {
		if _, err := secret.AwaitCertificate(ctx, r.Env, r.c, name, certificateWait(r.f.Wait, r.started)); err != nil {
			return cli.WithHint(err, r.unissuedHint())
		}
	}
	r.Say("certificates that are valid, and renewed automatically: %s", cli.NameSome(names))
	_, err = r.c.FleetStatus(ctx, r.f.Fleet, client.StatusQuery{Revision: r.result.Change.Revision, Wait: change.MaxLongPoll})
	return err
}
