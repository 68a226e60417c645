package site

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/secret"
	"github.com/org/envoy-control-plane/internal/site"
)

// turnOnImpliedHTTPS asks for an automatic certificate if the command implies HTTPS, and the site has none.
func (e *exposure) turnOnImpliedHTTPS(ctx context.Context) (err error) {
	if !e.f.impliesHTTPS || e.Patch.TLS != nil {
		return nil
	}
	isPlain := site.IsPlain(e.Host, func(id string) (raw []byte) {
		raw, err = e.c.GetDocument(ctx, e.Fleet, id, 0)
		return raw
	})
	if isPlain {
		e.Patch.TLS = &wire.SiteTLS{Mode: wire.TLSAuto}
	}
	if client.CodeOf(err).Status() == http.StatusNotFound { // a new site gets a certificate anyway
		return nil
	}
	return err
}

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
		return cmp.Or(err, e.followAliases(ctx))
	}
	if e.Result.Certificate, err = e.awaitCertificate(ctx, e.Host); err != nil {
		return err
	}
	if err := e.followAliases(ctx); err != nil {
		return err
	}
	_, err = e.c.FleetStatus(ctx, e.f.Fleet, client.StatusQuery{Revision: e.Result.Change.Revision, Wait: change.MaxLongPoll})
	return err
}

// followAliases reports the certificates of the site's aliases, or with --wait waits for them.
func (e *exposure) followAliases(ctx context.Context) error {
	for _, alias := range e.Result.Spec.Alias {
		x, err := e.c.GetCertificate(ctx, alias)
		switch {
		case client.CodeOf(err) == wire.CodeCertificateNotFound: // an edit has given it another secret
		case err != nil:
			return err
		case e.f.Wait.On:
			if _, err := e.awaitCertificate(ctx, alias); err != nil {
				return cli.WithHint(err, e.Host+" works without it. Check that the DNS record for the alias points at the proxies, "+
					"then retry: ecpctl certificates renew "+wire.ShellWord(alias))
			}
		case x.Status.Detail != "":
			e.Note("certificate %s: %s", alias, cli.Clean(x.Status.Detail))
		}
	}
	return nil
}

func (e *exposure) awaitCertificate(ctx context.Context, name string) (*wire.ManagedCertificate, error) {
	x, err := secret.AwaitCertificate(ctx, e.Env, e.c, name, certificateWait(e.f.Wait, e.started))
	if err == nil {
		e.Say("certificate %s is valid until %s, and is renewed automatically", name, cli.FormatTime(cli.TimeOrZero(x.Status.Expires)))
	}
	return x, err
}

// certificateWait returns how long a command may still wait for one certificate.
func certificateWait(w cli.Wait, started time.Time) time.Duration {
	if w.Limit > 0 {
		return max(w.Limit-time.Since(started), 0).Round(change.PollInterval)
	}
	wait, _ := time.ParseDuration(secret.DefaultCertificateWait)
	return wait
}

// localIssuer returns the local CA of the site's certificate, or "" if it has none or that is unknown.
func (e *exposure) localIssuer(ctx context.Context) string {
	if e.Result.Certificate == nil {
		return ""
	}
	issuer, err := e.c.GetIssuer(ctx, e.Result.Certificate.Issuer)
	if err != nil || issuer.Local == nil {
		return ""
	}
	return issuer.Name
}
