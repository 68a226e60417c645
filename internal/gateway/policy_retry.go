package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const (
	retryOnStatus = "retriable-status-codes"
	// retryBaseInterval is Envoy's default, which must be stated to set only the maximum.
	retryBaseInterval = 25 * time.Millisecond
)

// retry has Envoy Gateway's defaults, which also retry after the status 503.
func (b *builder) retry(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	at, on := specOf(p.id).field("retry"), ptr.Deref(spec.Retry.RetryOn, policyapi.RetryOn{})
	if len(on.Triggers) == 0 {
		on.Triggers = []string{connectionFailures, "unavailable", "cancelled", retryOnStatus}
	}
	if len(on.HTTPStatusCodes) == 0 {
		on.HTTPStatusCodes = []uint32{http.StatusServiceUnavailable}
	} else if !slices.Contains(on.Triggers, retryOnStatus) {
		b.advise(Warning, at.field("retryOn.httpStatusCodes"), "these statuses are retried only if triggers has %s", retryOnStatus)
	}
	each, retries := ptr.Deref(spec.Retry.PerRetry, policyapi.PerRetry{}), min(ptr.Deref(spec.Retry.NumRetries, defaultRetries), million)
	backOff := b.retryBackOff(p, at.field("perRetry.backOff"), each.BackOff)
	s := &setting{name: "retry", summary: fmt.Sprintf("at most %d retries, unless the rule has its own", retries)}
	s.route = func(g *generator, e *routev3.Route, x *rule) {
		action := e.GetRoute()
		if action == nil || x.retry != nil {
			return
		}
		attempt := each.Timeout.Value()
		if x.timeouts != nil && x.timeouts.BackendRequest != nil { // without retries, it was the total
			attempt, action.Timeout = duration(x.timeouts.BackendRequest), durationpb.New(duration(x.timeouts.Request))
		}
		action.RetryPolicy = g.retryPolicy(strings.Join(on.Triggers, ","), retries)
		action.RetryPolicy.RetriableStatusCodes, action.RetryPolicy.RetryBackOff = on.HTTPStatusCodes, backOff
		if attempt > 0 {
			action.RetryPolicy.PerTryTimeout = durationpb.New(attempt)
		}
		e.RequestBodyBufferLimit = wrapperspb.UInt64(retryBufferBytes)
	}
	return s
}

func (b *builder) retryBackOff(p *policy, at Location, spec *policyapi.BackOff) *routev3.RetryPolicy_RetryBackOff {
	if spec == nil {
		return nil
	}
	base := cmp.Or(b.positiveDuration(p, at.field("baseInterval"), spec.BaseInterval), retryBaseInterval)
	backOff := &routev3.RetryPolicy_RetryBackOff{BaseInterval: durationpb.New(base)}
	if spec.MaxInterval != "" {
		if spec.MaxInterval.Value() < base {
			b.rejectField(p, at.field("maxInterval"), "maxInterval must be at least baseInterval, which is %v", base)
		}
		backOff.MaxInterval = durationpb.New(spec.MaxInterval.Value())
	}
	return backOff
}
