package client

import (
	"context"
	"encoding/hex"
	"iter"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

// Whoami returns the caller's identity and permissions.
func (c *Client) Whoami(ctx context.Context) (*wire.Whoami, error) {
	return fetch[wire.Whoami](ctx, c, pathOf("whoami"), nil)
}

// Bindings lists role bindings by name.
func (c *Client) Bindings(ctx context.Context) iter.Seq2[wire.Binding, error] {
	return pages[wire.Binding](ctx, c, pathOf("bindings"), nil, rowsPerPage)
}

// GetBinding returns a role binding.
func (c *Client) GetBinding(ctx context.Context, name string) (*wire.Binding, error) {
	return fetch[wire.Binding](ctx, c, pathOf("bindings", name), nil)
}

// PutBinding grants a role to a subject, a verified email address or a group.
func (c *Client) PutBinding(ctx context.Context, name string, in wire.BindingPut) (*wire.AccessWritten, error) {
	return send[wire.AccessWritten](ctx, c, http.MethodPut, pathOf("bindings", name), nil, in)
}

// DeleteBinding deletes a role binding.
func (c *Client) DeleteBinding(ctx context.Context, name string) (*wire.Deleted, error) {
	return c.delete(ctx, pathOf("bindings", name), "")
}

// Tokens lists the tokens issued by the cluster, without their secret values.
func (c *Client) Tokens(ctx context.Context) iter.Seq2[wire.Token, error] {
	return pages[wire.Token](ctx, c, pathOf("tokens"), nil, rowsPerPage)
}

// PutToken creates a token, replacing the tenant's token with the same name. If another tenant has
// the name, it fails with [wire.CodeNameTaken].
func (c *Client) PutToken(ctx context.Context, name string, in wire.TokenPut) (*wire.TokenMade, error) {
	return send[wire.TokenMade](ctx, c, http.MethodPut, pathOf("tokens", name), nil, in)
}

// RevokeToken revokes a token issued by the cluster, by its name, credential ID or value. Of a value, it
// sends only the name and a hash, and a newer token with that name stays valid.
func (c *Client) RevokeToken(ctx context.Context, name string) (*wire.Deleted, error) {
	reference := apitoken.ParseReference(name)
	if reference.Form != apitoken.Issued {
		return c.delete(ctx, pathOf("tokens", name), "")
	}
	query := queryOf("hash", hex.EncodeToString(reference.Hash))
	return send[wire.Deleted](ctx, c, http.MethodDelete, pathOf("tokens", reference.ID), query, nil)
}

// RevokeSignedToken revokes a signed token (JWT), identified by its credential in the audit log.
func (c *Client) RevokeSignedToken(ctx context.Context, credential string, in wire.RevocationPut) (*wire.AccessWritten, error) {
	return send[wire.AccessWritten](ctx, c, http.MethodPut, pathOf("revoked-tokens", credential), nil, in)
}

// RevokedTokens lists the revoked signed tokens.
func (c *Client) RevokedTokens(ctx context.Context) iter.Seq2[wire.Revocation, error] {
	return pages[wire.Revocation](ctx, c, pathOf("revoked-tokens"), nil, rowsPerPage)
}

// RevokedCertificates lists the revoked proxy certificates.
func (c *Client) RevokedCertificates(ctx context.Context) iter.Seq2[wire.Revocation, error] {
	return pages[wire.Revocation](ctx, c, pathOf("revoked-certificates"), nil, rowsPerPage)
}

// RevokeCertificate revokes a proxy certificate, identified by its SHA-256 fingerprint.
func (c *Client) RevokeCertificate(ctx context.Context, fingerprint string, in wire.RevocationPut) (*wire.AccessWritten, error) {
	return send[wire.AccessWritten](ctx, c, http.MethodPut, pathOf("revoked-certificates", fingerprint), nil, in)
}

// Audit returns one page of the audit log, which records writes and denied requests. If q.Tenant is
// empty, it covers the whole cluster.
func (c *Client) Audit(ctx context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	path := pathOf("cluster", "audit")
	if q.Tenant != "" {
		path = pathOf("tenants", q.Tenant, "audit")
	}
	return fetch[wire.Audit](ctx, c, path, queryOf("fleet", q.Fleet, "by", q.By, "outcome", q.Outcome,
		"since", instant(q.Since), "until", instant(q.Until), "limit", pageLimit(q.Limit), "cursor", q.Cursor))
}
