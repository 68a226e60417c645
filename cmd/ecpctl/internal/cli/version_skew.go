package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// olderError is a refusal by a node that does not know the path, or a part of the request.
type olderError struct{ error }

func (e olderError) Unwrap() error { return e.error }

// isUnknownToNode reports whether a node has refused a parameter or a field because its API does not
// define it. Only the message distinguishes that from an invalid value, and from an unknown field in
// one of the user's Envoy resources.
func isUnknownToNode(f wire.FieldError) bool {
	return strings.HasPrefix(f.Detail, "unknown parameter;") || strings.HasPrefix(f.Detail, "unknown field; valid fields")
}

// recogniseOlder returns an olderError if the error of a command means that the node is older than ecpctl.
func recogniseOlder(ctx context.Context, c *client.Client, args []string, err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && slices.ContainsFunc(e.Errors, isUnknownToNode) {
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
