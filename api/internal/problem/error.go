package problem

import (
	"context"
	"errors"
	"fmt"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// InvalidParameter rejects a query parameter. Released versions of ecpctl match the problem's
// detail.
func InvalidParameter(name, format string, args ...any) *wire.Problem {
	p := New(wire.CodeInvalidParameter, "the query parameter %s is invalid", name)
	p.Errors = []wire.FieldError{{Path: "query." + name, Detail: fmt.Sprintf(format, args...)}}
	return p
}

// From returns the problem for an error. An error without a code is a defect: its
// text goes to the log only.
func From(err error) *wire.Problem {
	if p, ok := errors.AsType[*wire.Problem](err); ok {
		return p
	}
	if e, ok := errors.AsType[*fsm.Error](err); ok {
		p := New(wire.Code(e.Code), "%s", Detail(e))
		for _, f := range e.Errors {
			p.Errors = append(p.Errors, wire.FieldError{Path: f.GetPath(), Detail: f.GetDetail()})
		}
		return p
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return New(wire.CodeTimeout, "the request timed out on the control plane node")
	case errors.Is(err, context.Canceled):
		return New(wire.CodeUnavailable, "the request was cancelled")
	}
	return New(wire.CodeInternal, "internal error; search the control plane node's log for the request ID")
}
