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
)

// newerParts returns the parts whose refusal makes every command tell the user to upgrade the nodes.
// Each is the path of the node's error: "query.NAME" for a parameter, or a field's path in the body.
// The parts above that it omits are handled by the commands that send them.
func newerParts() []string {
	return []string{
		PartCreate, PartForce, PartServerName,
		"query.content", "query.deleted", "query.dry_run", "query.interval", "query.issuer", "query.keep",
		"query.only", "query.part", "query.proxy", "query.revision",
		// The settings of a fleet.
		"settings.changes", "settings.probe", "settings.site_check", "settings.strategy",
		// Change sets.
		"delete_documents", "documents", "enable", "fleet_secrets", "oidc_providers", "retranslate", "strategy",
		// Issuers, role bindings, credentials and sources.
		"consul.datacenter", "consul.namespace", "dns", "dns.cloudflare", "email", "scheme",
	}
}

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
	if Unsupported(err, newerParts()...) {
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
