package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// Parameters and fields that nodes of some released versions do not know. Nodes that know them accept every value
// that ecpctl sends, so a node that refuses one is older.
const (
	PartCreate         = "query.create"
	PartForce          = "query.force"
	PartProbe          = "query.probe"
	PartWith           = "with"
	PartSecret         = "query.secret"
	PartPrunePolicies  = "prune_policies"
	PartPruneIngresses = "prune_ingresses"
	PartReleasedBy     = "query.released_by"
	PartServerName     = "tls_server_name"

	partDryRun   = "query.dry_run"
	partContent  = "query.content"
	partDeleted  = "query.deleted"
	partStrategy = "strategy"
	partSettings = "settings.strategy"
	partPart     = "query.part"
	partDNS      = "dns"
	partIssuer   = "query.issuer"
	partEmail    = "email"
	partCheck    = "settings.site_check"
	partProbing  = "settings.probe"

	partCloudflare = "dns.cloudflare"
	partScheme     = "scheme"
	partDatacenter = "consul.datacenter"
	partNamespace  = "consul.namespace"

	partDocuments       = "documents"
	partDeleteDocuments = "delete_documents"
	partRetranslate     = "retranslate"
	partEnable          = "enable"
	partFleetSecrets    = "fleet_secrets"
	partOIDCProviders   = "oidc_providers"
)

// olderError is a refusal by a node that does not know the path, or a part of the request.
type olderError struct{ error }

func (e olderError) Unwrap() error { return e.error }

// NeedsUpgrade marks err as caused by nodes that are older than ecpctl, so that the user is told to
// upgrade them.
func NeedsUpgrade(err error) error { return olderError{err} }

// Unsupported reports whether a node rejected a request because it does not know one of the parts.
func Unsupported(err error, parts ...string) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && slices.ContainsFunc(e.Errors, func(f wire.FieldError) bool {
		// Without the unknown field, the rest of a body may be invalid too, which changes the code.
		unknown := e.Code == wire.CodeInvalidParameter || e.Code == wire.CodeUnknownField || f.Code == wire.CodeUnknownField
		return unknown && slices.Contains(parts, f.Path)
	})
}

// recogniseOlder returns an olderError if the error of a command means that the node is older than ecpctl.
func recogniseOlder(ctx context.Context, c *client.Client, args []string, err error) error {
	if Unsupported(err, PartCreate, partDryRun, partContent, PartForce, partDeleted, partStrategy, partSettings, partPart, partDNS) ||
		Unsupported(err, partIssuer, partScheme, PartServerName, partDatacenter, partNamespace, partEmail, partCheck, partProbing) ||
		Unsupported(err, partDocuments, partDeleteDocuments, partRetranslate, partEnable, partFleetSecrets, partOIDCProviders, partCloudflare) {
		return olderError{err}
	}
	if client.CodeOf(err) != wire.CodeUnknownPath || slices.Contains(args, "") { // an empty name gives such a path too
		return err
	}
	if _, failed := c.Version(ctx); failed != nil {
		return err // the URL in --server has a wrong path
	}
	return olderError{err}
}
