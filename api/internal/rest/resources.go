package rest

import (
	"context"
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Resources converts Envoy messages between JSON and their stored form. It is the part of
// api.Resources that handlers use; see there for the methods.
type Resources interface {
	Decode(ctx context.Context, path string, raw []byte) (*fsmpb.Resource, []wire.FieldError)
	DecodeEndpoints(ctx context.Context, service string, raw []byte) (body, hash []byte, notes []wire.FieldError)
	DecodeSecret(ctx context.Context, name string, raw []byte) (plain []byte, info *fsmpb.SecretInfo, notes []wire.FieldError)
	JSON(typeURL string, body []byte) ([]byte, error)
	Extract(typeURL string, body []byte) (references []*fsmpb.Reference, binds []string, err error)
}

// MessageJSON returns a stored Envoy message as JSON.
func MessageJSON(resources Resources, res *fsmpb.Resource) ([]byte, error) {
	raw, err := resources.JSON(res.GetTypeUrl(), res.GetBody())
	if err != nil {
		return nil, fmt.Errorf("encode %s %q as JSON: %w", fsm.ShortType(res.GetTypeUrl()), res.GetName(), err)
	}
	return raw, nil
}

// TypeName returns the name of a type in a [wire.Change].
func TypeName(url string) string {
	if url == fsm.TypeDocument {
		return wire.TypeDocument
	}
	return fsm.ShortType(url)
}

// IsPlausibleType reports whether a type is a short one, or may be a type URL.
func IsPlausibleType(name string) bool {
	return strings.Contains(name, ".") || fsm.TypeURL(name) != fsm.TypePrefix+name
}

// ParseType returns the type URL of a type that a client names.
func ParseType(path, name string) (string, error) {
	if name != "" && !IsPlausibleType(name) {
		p := problem.New(wire.CodeUnknownType, "%q is neither a short type name (such as \"cluster\") nor a type URL", name)
		p.Errors = []wire.FieldError{{Path: path, Detail: p.Detail}}
		return "", p
	}
	if name == "" {
		return "", nil
	}
	return fsm.TypeURL(name), nil
}
