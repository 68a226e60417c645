package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// refuse returns a problem for a handler to return as its error.
func refuse(code wire.Code, format string, args ...any) *wire.Problem {
	return problem.New(code, format, args...)
}

// refuseAll rejects a request body and lists every error in it.
func refuseAll(errs []wire.FieldError) *wire.Problem { return problem.InvalidBody(errs) }

// refuseParameter rejects a query parameter. Released versions of ecpctl match the problem's
// detail.
func refuseParameter(name, format string, args ...any) *wire.Problem {
	p := refuse(wire.CodeInvalidParameter, "the query parameter %s is invalid", name)
	p.Errors = []wire.FieldError{{Path: "query." + name, Detail: fmt.Sprintf(format, args...)}}
	return p
}

// problemOf returns the problem for an error. An error without a code is a defect: its
// text goes to the log only.
func problemOf(err error) *wire.Problem {
	if p, ok := errors.AsType[*wire.Problem](err); ok {
		return p
	}
	if e, ok := errors.AsType[*fsm.Error](err); ok {
		p := refuse(wire.Code(e.Code), "%s", reword(e))
		for _, f := range e.Errors {
			p.Errors = append(p.Errors, wire.FieldError{Path: f.GetPath(), Detail: f.GetDetail()})
		}
		return p
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return refuse(wire.CodeTimeout, "the request timed out on the control plane node")
	case errors.Is(err, context.Canceled):
		return refuse(wire.CodeUnavailable, "the request was cancelled")
	}
	return refuse(wire.CodeInternal, "internal error; search the control plane node's log for the request ID")
}

// retryAfter returns after how many seconds a client should retry a refused request, ""
// when a retry does not help.
func retryAfter(code wire.Code) string {
	switch code {
	case wire.CodeNoLeader, wire.CodeNotLeader, wire.CodeUnavailable, wire.CodeTimeout, wire.CodeTooManyRequests:
		return "1"
	case wire.CodeOutboxFull, wire.CodeReadOnly, wire.CodeArchiveUnavailable, wire.CodeStorageFull, wire.CodeTooManyStreams,
		wire.CodeProviderUnavailable:
		return "5"
	case wire.CodeSecretsDisabled, wire.CodeArchiveDisabled: // until somebody gives it a key, a database
		return "60"
	default:
		return ""
	}
}

// dependsOnState reports whether an error may be wrong because this node lags.
func dependsOnState(err error) bool {
	status := problemOf(err).Status
	return status == 404 || status == 409
}
