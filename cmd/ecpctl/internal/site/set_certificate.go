package site

import (
	"context"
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
