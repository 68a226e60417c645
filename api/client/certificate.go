package client

import (
	"context"
	"iter"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
)

// Issuers lists the tenant's issuers (ACME certificate authorities) by name.
func (c *Client) Issuers(ctx context.Context) iter.Seq2[wire.Issuer, error] {
	return pages[wire.Issuer](ctx, c, c.ofTenant("issuers"), nil, wire.MaxLimit)
}

// GetIssuer returns an issuer, without its key.
func (c *Client) GetIssuer(ctx context.Context, name string) (*wire.Issuer, error) {
	return fetch[wire.Issuer](ctx, c, c.ofTenant("issuers", name), nil)
}

// PutIssuer creates or replaces an issuer.
func (c *Client) PutIssuer(ctx context.Context, name string, in wire.IssuerPut) (*wire.IssuerWritten, error) {
	return send[wire.IssuerWritten](ctx, c, http.MethodPut, c.ofTenant("issuers", name), nil, in)
}

// DeleteIssuer deletes an issuer. It fails while a certificate uses the issuer.
func (c *Client) DeleteIssuer(ctx context.Context, name string) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("issuers", name), "")
}

// RotateIssuers rotates the ACME account key that the tenant's issuers share. Each fleet that
// serves HTTP-01 challenges gets a revision with the new challenge route.
func (c *Client) RotateIssuers(ctx context.Context) (*wire.KeyRotated, error) {
	return c.RotateIssuersWith(ctx, RotateOptions{})
}

// RotateOptions configure RotateIssuersWith.
type RotateOptions struct {
	// Force rotates the key even if a CA does not register the new one.
	Force bool
	// EAB is a new external account binding for Issuer. Set both or neither.
	EAB    *wire.ExternalAccount
	Issuer string
}

// RotateIssuersWith is like RotateIssuers, but takes options.
func (c *Client) RotateIssuersWith(ctx context.Context, o RotateOptions) (*wire.KeyRotated, error) {
	var body any
	if o.EAB != nil {
		body = wire.KeyRotation{EAB: o.EAB}
	}
	query := queryOf("force", flag(o.Force), "issuer", o.Issuer)
	return send[wire.KeyRotated](ctx, c, http.MethodPost, c.ofTenant("issuers", "rotate"), query, body)
}

// Certificates lists the tenant's automatically renewed certificates by name.
func (c *Client) Certificates(ctx context.Context) iter.Seq2[wire.ManagedCertificate, error] {
	return c.CertificatesInState(ctx, "")
}

// CertificatesInState is like [Client.Certificates], but lists only those in a state, such as
// [wire.CertificateFailing]. An empty state selects all.
func (c *Client) CertificatesInState(ctx context.Context, state string) iter.Seq2[wire.ManagedCertificate, error] {
	return pages[wire.ManagedCertificate](ctx, c, c.ofTenant("certificates"), queryOf("state", state), wire.MaxLimit)
}

// GetCertificate returns an automatically renewed certificate and its status.
func (c *Client) GetCertificate(ctx context.Context, name string) (*wire.ManagedCertificate, error) {
	return fetch[wire.ManagedCertificate](ctx, c, c.ofTenant("certificates", name), nil)
}

// PutCertificate orders a certificate and enables automatic renewal. The certificate is stored as
// the secret of the same name.
func (c *Client) PutCertificate(ctx context.Context, name string, in wire.ManagedCertificatePut) (*wire.ManagedCertificateWritten, error) {
	return send[wire.ManagedCertificateWritten](ctx, c, http.MethodPut, c.ofTenant("certificates", name), nil, in)
}

// RenewCertificate requests immediate renewal of a certificate.
func (c *Client) RenewCertificate(ctx context.Context, name string) (*wire.ManagedCertificateWritten, error) {
	return send[wire.ManagedCertificateWritten](ctx, c, http.MethodPost, c.ofTenant("certificates", name, "renew"), nil, nil)
}

// DeleteCertificate stops renewing a certificate. The secret is kept.
func (c *Client) DeleteCertificate(ctx context.Context, name string) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("certificates", name), "")
}

// ReleaseCertificate is like [Client.DeleteCertificate], for a certificate that a fleet's site has
// stopped using. It is then renewed only while a revision in service uses it.
func (c *Client) ReleaseCertificate(ctx context.Context, name, fleet string) (*wire.Deleted, error) {
	return send[wire.Deleted](ctx, c, http.MethodDelete, c.ofTenant("certificates", name), queryOf("released_by", fleet), nil)
}
