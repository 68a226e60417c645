package registry

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Each runs follow for each service of a source at the same time, until ctx ends. A service that fails does not stop the others. When
// all fail, the cause is the registry, and Each returns the first service's error, so that the status does not vary.
func Each(ctx context.Context, spec *fsmpb.SourceSpec, tell func(...Answer), follow func(context.Context, *fsmpb.SourceService, func(Answer))) error {
	ctx, stop := context.WithCancel(ctx)
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	answers := make(chan Answer)
	for _, service := range spec.GetServices() {
		working.Go(func() {
			follow(ctx, service, func(a Answer) {
				select {
				case answers <- a:
				case <-ctx.Done():
				}
			})
		})
	}
	failed, works := map[string]Answer{}, false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case a := <-answers:
			if ctx.Err() != nil { // it may be the reason of a failure
				return ctx.Err()
			}
			delete(failed, a.Service)
			if a.Err != nil && len(a.Excluded) == 0 { // exclusions must get through
				failed[a.Service] = a
			}
			switch {
			case len(failed) == len(spec.GetServices()):
				return failed[spec.GetServices()[0].GetName()].Err
			case works:
				tell(a)
			case failed[a.Service].Err == nil: // the failures until now are those of services
				works = true
				tell(append(slices.Collect(maps.Values(failed)), a)...)
			}
		}
	}
}

// Pause waits for a while, or until ctx ends.
func Pause(ctx context.Context, d time.Duration) {
	wait.Sleep(ctx, d)
}

// Steady removes the parts of a connection error that differ between attempts: the URL with its
// query, local ports and the current time. The text is stored, so each change of it is a Raft write.
func Steady(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return fmt.Errorf("a certificate in the server's chain has expired or is not yet valid (validity period: %s to %s)",
			invalid.Cert.NotBefore.Format(time.RFC3339), invalid.Cert.NotAfter.Format(time.RFC3339))
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return lookupError(lookup.Name, lookup)
	}
	if wrapped, ok := errors.AsType[*net.OpError](err); ok {
		plain := *wrapped // others may have the same error
		plain.Source = nil
		return &plain
	}
	return err
}
