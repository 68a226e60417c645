package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// MaxAnswer bounds an answer of a registry in bytes.
const MaxAnswer = 64 << 20

// Endpoint is an address at which a service can be reached.
type Endpoint struct {
	Address netip.AddrPort
	// Weight is in proportion to the others; 0 stands for 1.
	Weight       uint32
	Priority     uint32
	Region, Zone string
}

// Answer is what a registry says about a service.
type Answer struct {
	// Service is the name in the source.
	Service   string
	Endpoints []Endpoint
	// Err says why there is no answer. The service then keeps its endpoints.
	Err error
	// Late is why changes of the service come late, empty if they do not.
	Late string
	// Excluded lists addresses that the registry explicitly marks as out of service. Unlike addresses
	// that are merely missing, they are never retained. It also counts if Err is set. An address that
	// is in Endpoints too is in service.
	Excluded []netip.AddrPort
	// Unhealthy lists addresses that belong to the service but do not pass their checks. Another
	// service must not retain them.
	Unhealthy []netip.AddrPort
	// Unverified lists those of Endpoints whose checks the registry has never been able to read.
	Unverified []netip.AddrPort
	// Unavailable means that the registry explicitly marks the whole service as out of service.
	Unavailable bool
	// Notes name entries that were skipped or could not be checked. They are stored in the status, so
	// their text must not vary between queries.
	Notes []string
}

// Registry is a server that knows where services are.
type Registry interface {
	// Follow calls tell whenever the endpoints of services may have changed, until ctx ends or it can go on no more. Soon after the
	// beginning each service has had an answer, if only an error. It also tells what has not changed, so that the age of the
	// answers is known.
	Follow(ctx context.Context, tell func(...Answer)) error
}

// Target says what to follow, and what a connection may use.
type Target struct {
	Spec *fsmpb.SourceSpec
	// Credential is for Spec.Address.
	Credential *fsmpb.Credential
	Guard      *outbound.Guard
	// TokenFile, if set, contains a token that is rotated, and replaces the token in Credential.
	TokenFile string
}

// Authorization returns the value of the Authorization header, or "" if there is no token.
func (t Target) Authorization() (string, error) {
	scheme, token := cmp.Or(t.Credential.GetScheme(), "Bearer"), t.Credential.GetToken()
	if t.TokenFile != "" {
		text, err := os.ReadFile(t.TokenFile)
		if err != nil {
			return "", fmt.Errorf("read the service account token: %w", err)
		}
		token = strings.TrimSpace(string(text))
	}
	if token == "" {
		return "", nil
	}
	if strings.EqualFold(scheme, "Basic") {
		token = base64.StdEncoding.EncodeToString([]byte(token))
	}
	return scheme + " " + token, nil
}

// Client returns an HTTP client for the source's address.
func (t Target) Client() (*http.Client, error) {
	transport, err := t.Transport()
	if err != nil {
		return nil, err
	}
	return outbound.Client(transport, MaxAnswer), nil
}

// Transport is like Client, for callers that bound the answers themselves.
func (t Target) Transport() (*http.Transport, error) {
	ca := t.Spec.GetCa()
	if ca == "" {
		ca = t.Credential.GetCa()
	}
	transport, err := t.Guard.Transport(ca)
	if err != nil {
		return nil, err
	}
	transport.TLSClientConfig.ServerName = t.Credential.GetServerName()
	if cert := t.Credential.GetCert(); cert != "" {
		pair, err := tls.X509KeyPair([]byte(cert), []byte(t.Credential.GetKey()))
		if err != nil {
			return nil, fmt.Errorf("the secret %q: %w", t.Spec.GetSecret(), err)
		}
		transport.TLSClientConfig.Certificates = []tls.Certificate{pair}
	}
	return transport, nil
}
