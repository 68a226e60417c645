package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestSteady(t *testing.T) {
	t.Parallel()
	for name, attempt := range map[string]func(n int) error{
		"expired certificate": func(n int) error {
			return &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{
				Cert: &x509.Certificate{}, Reason: x509.Expired, Detail: fmt.Sprint("current time ", n),
			}}
		},
		"DNS server is down": func(n int) error {
			return &net.OpError{Op: "dial", Err: &net.DNSError{Name: "consul", Err: fmt.Sprint("read udp 10.0.0.1:", n)}}
		},
		"connection reset": func(n int) error {
			return &net.OpError{Op: "read", Source: &net.TCPAddr{Port: n}, Err: errors.New("reset")}
		},
	} {
		first, second := Steady(&url.Error{Err: attempt(1)}), Steady(&url.Error{Err: attempt(2)})
		if first.Error() != second.Error() {
			t.Errorf("%s: the text changed from %q to %q", name, first, second)
		}
	}
}

func TestEachReturnsTheSameErrorInAnyOrder(t *testing.T) {
	t.Parallel()
	spec := &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "a"}, {Name: "b"}}}
	for _, slow := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			err := Each(t.Context(), spec, func(...Answer) {}, func(_ context.Context, s *fsmpb.SourceService, tell func(Answer)) {
				if s.Name == slow {
					time.Sleep(time.Second)
				}
				tell(Answer{Service: s.Name, Err: errors.New(s.Name)})
			})
			if err.Error() != "a" {
				t.Errorf("with %s failing last, the error is that of %v", slow, err)
			}
		})
	}
}
