package agentapi

import (
	"errors"
	"net/http"
)

// Code identifies the cause of an Error.
type Code string

// The error codes.
const (
	CodeInvalid Code = "invalid_argument"
	// CodeNotFound means that the node does not have the route.
	CodeNotFound Code = "not_found"
	// CodeTokenUnknown means that the token was revoked or never existed.
	CodeTokenUnknown Code = "token_unknown"
	CodeTokenExpired Code = "token_expired"
	CodeTokenUsed    Code = "token_used"
	// CodeIDTaken means that another machine or fleet has the proxy ID.
	CodeIDTaken Code = "id_taken"
	// CodeNotEnrolled means that the agent was removed or replaced. Only a node that has confirmed
	// its state with a quorum returns it.
	CodeNotEnrolled Code = "not_enrolled"
	// CodeRefused covers other rejected writes, such as an exceeded quota or a read-only cluster.
	CodeRefused Code = "refused"
	// CodeNoSnapshot means that the fleet has no stable revision.
	CodeNoSnapshot  Code = "no_snapshot"
	CodeRateLimited Code = "rate_limited"
	// CodeUnavailable means that this node cannot serve the request now, but another one may.
	CodeUnavailable Code = "unavailable"
	// CodeBehind means that the node would serve the request without HeaderCurrent.
	CodeBehind Code = "behind"
)

// Error is the body of every unsuccessful response. Its message is written for the user.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
	// HolderSilentSeconds accompanies CodeIDTaken if the join will succeed once the ID's holder has been
	// silent for long enough. It is the time since the holder's last known join or sync, at least 1.
	HolderSilentSeconds int64 `json:"holder_silent_seconds,omitempty"`
}

func (e *Error) Error() string { return e.Message + " (" + string(e.Code) + ")" }

// Status returns the HTTP status of the response.
func (e *Error) Status() int {
	switch e.Code {
	case CodeInvalid:
		return http.StatusBadRequest
	case CodeTokenUnknown, CodeTokenExpired, CodeTokenUsed, CodeNotEnrolled:
		return http.StatusForbidden
	case CodeNotFound, CodeNoSnapshot:
		return http.StatusNotFound
	case CodeRateLimited:
		return http.StatusTooManyRequests
	case CodeUnavailable, CodeBehind:
		return http.StatusServiceUnavailable
	}
	return http.StatusConflict
}

// CodeOf returns the code of a node's error response, or "" for any other error.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// Errors that a Client wraps when it cannot verify a node. It sends nothing to such a node.
var (
	// ErrUntrusted means that the server is not a node of the expected cluster.
	ErrUntrusted = errors.New("the server is not a node of this cluster")
	// ErrClock means that the node's certificate is not valid at the local time.
	ErrClock = errors.New("the node's certificate is not valid at this machine's time")
)
