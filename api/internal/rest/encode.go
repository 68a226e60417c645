package rest

import (
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Time converts nanoseconds since the Unix epoch to UTC. It returns the zero time for 0.
func Time(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// OptionalTime is like [Time], but returns nil for 0.
func OptionalTime(nanos int64) *time.Time {
	if nanos == 0 {
		return nil
	}
	return new(time.Unix(0, nanos).UTC())
}

// FormatTime formats nanoseconds since the Unix epoch for a message.
func FormatTime(nanos int64) string { return time.Unix(0, nanos).UTC().Format("2006-01-02 15:04 UTC") }

// FormatMillis formats a duration in milliseconds, as in "1m30s".
func FormatMillis(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

// LabelsJSON returns an empty map for nil, which would be null in JSON.
func LabelsJSON(labels map[string]string) map[string]string {
	if labels == nil {
		return map[string]string{}
	}
	return labels
}

// FieldErrors converts the warnings in a command's result for a response.
func FieldErrors(errs []*fsmpb.FieldError) []wire.FieldError {
	var out []wire.FieldError
	for _, e := range errs {
		out = append(out, wire.FieldError{Path: e.GetPath(), Detail: e.GetDetail()})
	}
	return out
}
