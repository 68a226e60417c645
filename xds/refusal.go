package xds

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Refusal is something that was refused because of who asked for it.
type Refusal struct {
	// Peer is the address that it came from.
	Peer string
	// Principal is the name in the certificate, a SPIFFE id. It is empty without one.
	Principal string
	// Wanted is what was asked for, and Reason why it was refused.
	Wanted, Reason string
}

func refusalOf(ctx context.Context, wanted string, err error) Refusal {
	if c := connectionOf(ctx); c != nil {
		return c.refusal(wanted, err)
	}
	r := Refusal{Wanted: wanted, Reason: status.Convert(err).Message()}
	if from, ok := peer.FromContext(ctx); ok {
		r.Peer = from.Addr.String()
	}
	return r
}

func (c *provenConn) refusal(wanted string, err error) Refusal {
	return Refusal{Peer: c.RemoteAddr().String(), Principal: c.name, Wanted: wanted, Reason: status.Convert(err).Message()}
}

// refused counts a refusal, remembers it for the proxies that it is about, and passes it on.
func (s *Server) refused(kind string, r Refusal, about ...Identity) {
	s.countRefusal(kind, r.Peer, errors.New(r.Reason))
	for _, id := range about {
		s.rememberRefusal(id, kind, r.Peer, r.Reason)
	}
	if s.deps.Refused != nil {
		s.deps.Refused(r)
	}
}

// refusalLogInterval is the least time between two refusals in the log: a client that is refused can
// try again as often as it likes.
const refusalLogInterval = time.Second

// countRefusal counts a refusal, and logs it if the last one in the log is not too recent.
func (s *Server) countRefusal(kind, from string, err error) {
	s.metrics.refused.WithLabelValues(kind).Inc()
	now, last := time.Now().UnixNano(), s.refusalLogged.Load()
	if now-last >= int64(refusalLogInterval) && s.refusalLogged.CompareAndSwap(last, now) {
		s.log.Warn("rejected a proxy (this message is rate-limited; see ecp_xds_refused_total)", "kind", kind, "peer", from, "error", err)
	}
}

// maxRefused is how many refused proxies a node remembers: the latest. Clients decide how many there are.
const maxRefused = 10_000

// rememberRefusal keeps why a proxy is refused, for people who ask what is wrong with it.
func (s *Server) rememberRefusal(id Identity, kind, from, reason string) {
	if id.validate() != nil {
		return
	}
	now := time.Now().UnixNano()
	r := &fsmpb.ProxyRefusal{Proxy: id.Proxy, Peer: from, Kind: kind, Reason: reason, Since: now, At: now}
	key := proxyKey{id.Tenant, id.Proxy}
	if last, ok := s.refusals.Peek(key); ok && last.Kind == kind {
		r.Since = last.Since
	}
	s.refusals.Add(key, r)
}

// refusalsOf returns how this node refuses proxies.
func (s *Server) refusalsOf(tenant string, proxies []string) (out []*fsmpb.ProxyRefusal) {
	for _, id := range proxies {
		if r, ok := s.refusals.Peek(proxyKey{tenant, id}); ok {
			out = append(out, r)
		}
	}
	return out
}

// rememberHandshake keeps why a certificate is refused, for the proxy that it names. Only what its authority
// has signed is taken for true.
func (s *Server) rememberHandshake(raw net.Conn, err error) {
	var refused *tls.CertificateVerificationError
	if !errors.As(err, &refused) || len(refused.UnverifiedCertificates) == 0 {
		return
	}
	cert := refused.UnverifiedCertificates[0]
	who, err := s.config.TLS.principalOf(cert)
	if err != nil {
		return
	}
	id := Identity{Tenant: who.Tenant, Fleet: who.Fleet, Proxy: who.ID}
	kind, reason := "unknown_authority", "its certificate was issued by a CA that the nodes do not trust"
	if s.config.TLS.expired(refused.UnverifiedCertificates) {
		kind, reason = "expired", "its certificate expired at "+cert.NotAfter.UTC().Format(time.RFC3339)
		s.expired.add(id, expiredRefusal{at: time.Now(), reason: reason, enrolment: agentapi.EnrolmentOf(cert)})
	}
	if id.Proxy != "" {
		s.rememberRefusal(id, kind, raw.RemoteAddr().String(), reason)
	}
}

// expired reports whether a certificate was valid until it expired.
func (t *TLS) expired(chain []*x509.Certificate) bool {
	others := x509.NewCertPool()
	for _, c := range chain[1:] {
		others.AddCert(c)
	}
	server := t.Server
	if server.GetConfigForClient != nil {
		if now, err := server.GetConfigForClient(&tls.ClientHelloInfo{}); err == nil && now != nil {
			server = now
		}
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: server.ClientCAs, Intermediates: others, CurrentTime: chain[0].NotAfter,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil && time.Now().After(chain[0].NotAfter)
}
