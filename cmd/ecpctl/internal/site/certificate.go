package site

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/internal/site"
)

// followCertificate records the state of the site's certificate. With --wait, it first waits until
// the certificate is issued and the proxies have it.
func (e *exposure) followCertificate(ctx context.Context) (err error) {
	if !site.IsAutomatic(e.Result.Spec) {
		return nil
	}
	if !e.f.Wait.On {
		e.Result.Certificate, err = e.c.GetCertificate(ctx, e.Host)
		if err == nil && e.Result.Certificate.Status.Detail != "" {
			e.Note("certificate %s: %s", e.Host, cli.Clean(e.Result.Certificate.Status.Detail))
		}
		return err
	}
	wait, _ := time.ParseDuration(secret.DefaultCertificateWait)
	if limit := e.f.Wait.Limit; limit > 0 {
		wait = max(limit-time.Since(e.started), 0).Round(change.PollInterval)
	}
	if e.Result.Certificate, err = secret.AwaitCertificate(ctx, e.Env, e.c, e.Host, wait); err != nil {
		return err
	}
	e.Say("certificate %s is valid until %s, and is renewed automatically",
		e.Host, cli.FormatTime(cli.TimeOrZero(e.Result.Certificate.Status.Expires)))
	_, err = e.c.FleetStatus(ctx, e.f.Fleet, client.StatusQuery{Revision: e.Result.Change.Revision, Wait: change.MaxLongPoll})
	return err
}

// releaseCertificate stops renewing a certificate that the site no longer uses. The node could do
// that too, but with --wait it must follow the rollout, which may restore the site.
func (e *exposure) releaseCertificate(ctx context.Context) error {
	if isPortSite(e.Host) {
		return nil
	}
	err := e.ReleaseCertificate(ctx, tenant{e.c})
	e.sayActions()
	if err == nil {
		return nil
	}
	return cli.WithHint(err, "The site's certificate may still be renewed. "+
		"Run the command again, or: ecpctl certificates delete "+wire.ShellWord(e.Host))
}
