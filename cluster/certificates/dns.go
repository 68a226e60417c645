package certificates

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxServerAnswer bounds how long a DNS server or a webhook may take.
	maxServerAnswer = 30 * time.Second
	// maxCleaning bounds how long it may take to remove records. Each record adds cleaningPerRecord.
	maxCleaning       = 15 * time.Second
	cleaningPerRecord = time.Second
	// maxAliases is how many CNAMEs lead from a name to its records. More are taken for a circle.
	maxAliases = 10
	// recordLife is the TTL of the records in seconds.
	recordLife = 60
)

// record is the TXT record of a DNS-01 challenge. Its names end with a dot.
type record struct {
	name, value string
	// fallback is where a wildcard CNAME leads from name, or "". The record goes there if it cannot
	// be written at name.
	fallback string
}

// zone writes records where an issuer says.
type zone struct {
	*fsmpb.DNSProof

	secret     string // of the key, or the password, or the token
	guard      *outbound.Guard
	webhook    *http.Client
	cloudflare *cloudflare // nil for the other providers
}

// zoneOf returns nil if the issuer proves names over HTTP.
func (j *job) zoneOf(issuer *fsmpb.Issuer) (*zone, error) {
	z := &zone{DNSProof: issuer.GetSpec().GetDns(), guard: j.Guard}
	if z.DNSProof == nil {
		return nil, nil
	}
	// The guard is for addresses that a tenant chooses, and Cloudflare's is fixed.
	guarded := !z.GetCloudflare() || z.GetResolver() != ""
	if err := z.guard.Check(netip.AddrPort{}); guarded && errors.Is(err, outbound.ErrOff) {
		return nil, err // before an order, of which authorities allow few
	}
	if len(z.GetSealed()) > 0 {
		secret, err := j.Keys.Open(j.of.Tenant, fsm.SealedDNS(issuer.Name), z.GetKeyId(), z.GetSealed())
		if err != nil {
			return nil, fmt.Errorf("DNS credential: %w", err)
		}
		z.secret = string(secret)
	}
	if z.GetCloudflare() {
		z.cloudflare = newCloudflare(j.cloudflareTransport, z.secret, z.GetZone())
		return z, nil
	}
	transport, err := z.guard.Transport("")
	if err != nil {
		return nil, err
	}
	transport.DisableKeepAlives = true // it lives for one attempt
	z.webhook = outbound.Client(transport, maxAnswer)
	z.webhook.Timeout = maxServerAnswer
	return z, nil
}

// retryAfter returns the pause that the DNS provider has asked for, or 0. The zone may be nil.
func (z *zone) retryAfter() time.Duration {
	if z == nil || z.cloudflare == nil {
		return 0
	}
	return z.cloudflare.api.retryAfter()
}

// publish writes what proves the names that are open, and waits until all servers of the zone have it. The caller must call remove,
// also after an error. It removes the records of all names: a leader that is gone may have left some.
func (z *zone) publish(ctx context.Context, names []acme.Authorization) (remove func() error, err error) {
	var all []record
	remove = func() error {
		if errors.Is(ctx.Err(), context.Canceled) && !errors.Is(context.Cause(ctx), errStale) {
			return nil // the next leader resumes the order, and needs them
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxCleaning+time.Duration(len(all))*cleaningPerRecord)
		defer cancel()
		var errs []error
		for i := range all {
			errs = append(errs, z.write(ctx, &all[i], false))
		}
		return errors.Join(errs...)
	}
	var pending []int
	for _, a := range names {
		c, ok := challengeOf(a, acme.ChallengeTypeDNS01)
		if !ok {
			continue
		}
		r := record{value: c.DNS01KeyAuthorization()}
		if r.name, r.fallback, err = z.locate(ctx, dns.Fqdn(c.DNS01TXTRecordName())); err != nil {
			return remove, err
		}
		if a.Status == acme.StatusPending {
			pending = append(pending, len(all))
		}
		all = append(all, r)
	}
	// All names are located first, because a new record changes what a wildcard matches.
	for _, i := range pending {
		if err := z.write(ctx, &all[i], true); err != nil {
			return remove, err
		}
	}
	if len(pending) > 0 {
		wait.Sleep(ctx, time.Duration(z.GetWaitMs())*time.Millisecond)
	}
	return remove, ctx.Err()
}

// write adds or removes a record, and updates it if it had to use the fallback. Other records with
// the same name are kept.
func (z *zone) write(ctx context.Context, r *record, there bool) error {
	send := z.call
	switch {
	case z.cloudflare != nil:
		send = z.cloudflare.write
	case z.GetServer() != "":
		send = z.update
	}
	err := send(ctx, *r, there)
	if err != nil && r.fallback != "" {
		if moved := (record{name: r.fallback, value: r.value}); send(ctx, moved, there) == nil {
			*r, err = moved, nil
		}
	}
	return err
}

// update adds or removes a record with an RFC 2136 update.
func (z *zone) update(ctx context.Context, r record, there bool) error {
	within, err := z.containing(ctx, r.name)
	if err != nil {
		return err
	}
	txt := []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: r.name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: recordLife}, Txt: []string{r.value}}}
	update := new(dns.Msg).SetUpdate(within)
	if r.fallback != "" {
		// An explicit CNAME with the wildcard's target looks like the wildcard. The server would
		// silently ignore a TXT record beside it.
		update.RRsetNotUsed([]dns.RR{&dns.CNAME{Hdr: dns.RR_Header{Name: r.name, Rrtype: dns.TypeCNAME}}})
	}
	if there {
		update.Insert(txt)
	} else {
		update.Remove(txt)
	}
	answer, err := z.ask(ctx, update)
	if err == nil && answer.Rcode != dns.RcodeSuccess {
		err = fmt.Errorf("the DNS server %s rejected the update of %s in zone %s: %s", z.GetServer(), r.name, within, dns.RcodeToString[answer.Rcode])
	}
	return err
}

// containing returns the zone that contains a name.
func (z *zone) containing(ctx context.Context, name string) (string, error) {
	if z.GetZone() != "" {
		if !dns.IsSubDomain(dns.Fqdn(z.GetZone()), name) {
			return "", fmt.Errorf("the challenge record %s is outside the issuer's zone %s (--dns-zone)", name, z.GetZone())
		}
		return dns.Fqdn(z.GetZone()), nil
	}
	for _, start := range dns.Split(name) {
		answer, err := z.ask(ctx, new(dns.Msg).SetQuestion(name[start:], dns.TypeSOA))
		if err != nil {
			return "", err
		}
		if aliasIn(answer, name[start:]) != "" {
			continue // the response is about the CNAME's target, so ask about the parent
		}
		if within := zoneIn(answer, name); within != "" {
			return within, nil
		}
		break
	}
	return "", fmt.Errorf("the DNS server %s did not report which zone contains %s: set the zone explicitly", z.GetServer(), name)
}

// ask sends a signed message to the DNS server that takes updates.
func (z *zone) ask(ctx context.Context, m *dns.Msg) (*dns.Msg, error) {
	key := dns.CanonicalName(z.GetKey())
	m.SetTsig(key, dns.Fqdn(z.GetAlgorithm()), 300, time.Now().Unix())
	answer, err := exchange(ctx, z.guard.DialContext, "tcp", z.GetServer(), m, map[string]string{key: z.secret})
	if answer != nil && answer.Rcode == dns.RcodeNotAuth {
		return nil, fmt.Errorf("the DNS server %s does not accept the TSIG key %s, or is not authoritative for the zone", z.GetServer(), z.GetKey())
	}
	return answer, err
}

type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// exchange asks a DNS server. It may return an answer with an error, if a signature is wrong.
func exchange(ctx context.Context, dial dialer, network, server string, m *dns.Msg, keys map[string]string) (*dns.Msg, error) {
	conn, err := dial(ctx, network, server)
	if err != nil {
		return nil, fmt.Errorf("DNS server %s: %w", server, err)
	}
	defer conn.Close()
	client := dns.Client{Net: network, Timeout: maxServerAnswer, TsigSecret: keys}
	answer, _, err := client.ExchangeWithConnContext(ctx, m, &dns.Conn{Conn: conn})
	if err != nil {
		err = fmt.Errorf("DNS server %s: %w", server, err)
	}
	return answer, err
}

// resolve asks a resolver over whichever protocol it supports. The first try is brief, because a firewall
// may drop UDP. The last one is for a slow resolver without TCP, or a lost packet.
func resolve(ctx context.Context, dial dialer, server string, question *dns.Msg) (*dns.Msg, error) {
	overUDP := func(limit time.Duration) *dns.Msg {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		answer, err := exchange(ctx, dial, "udp", server, question, nil)
		if err != nil || answer.Truncated {
			return nil
		}
		return answer
	}
	if answer := overUDP(time.Second); answer != nil {
		return answer, nil
	}
	answer, err := exchange(ctx, dial, "tcp", server, question, nil)
	if err == nil {
		return answer, nil
	}
	if answer := overUDP(10 * time.Second); answer != nil {
		return answer, nil
	}
	return nil, err
}

// zoneIn returns the zone of a name by the answer to a question for its SOA, "" if that does not say it.
func zoneIn(answer *dns.Msg, name string) string {
	for _, rr := range append(answer.Answer, answer.Ns...) {
		if soa, ok := rr.(*dns.SOA); ok && dns.IsSubDomain(soa.Hdr.Name, name) {
			return soa.Hdr.Name
		}
	}
	return ""
}

// locate returns where to write the challenge record for a name. It follows explicit CNAMEs, which
// delegate the challenge to another zone. It stops at a CNAME that comes from a wildcard, because a
// record at the name itself overrides that; fallback is then the end of the chain.
func (z *zone) locate(ctx context.Context, name string) (at, fallback string, err error) {
	servers, dial := []string{z.GetResolver()}, z.guard.DialContext
	if z.GetResolver() == "" {
		own, err := outbound.OwnResolvers()
		if err != nil {
			return "", "", err
		}
		servers, dial = own, (&net.Dialer{Timeout: maxServerAnswer}).DialContext
	}
	for range maxAliases {
		alias, err := aliasOf(ctx, dial, servers, name)
		switch {
		case at != "" && alias == "": // also after an error, which only affects the fallback
			return at, name, nil
		case alias == "":
			return name, "", err
		case at == "":
			// Responses do not mark wildcard matches, but a wildcard also matches an unused sibling.
			_, parent, _ := strings.Cut(name, ".")
			sibling, err := aliasOf(ctx, dial, servers, "_wildcard-probe."+parent)
			if err != nil {
				return "", "", err
			}
			if strings.EqualFold(sibling, alias) {
				at = name
			}
		}
		name = alias
	}
	if at != "" {
		return at, "", nil
	}
	return "", "", fmt.Errorf("the challenge record has a chain of more than %d CNAMEs; the last one points to %s", maxAliases, name)
}

// aliasOf returns what the first server that answers says, "" if the name has no CNAME.
func aliasOf(ctx context.Context, dial dialer, servers []string, name string) (alias string, err error) {
	err = errors.New("this node has no DNS server configured")
	for _, server := range servers {
		var answer *dns.Msg
		if answer, err = resolve(ctx, dial, server, new(dns.Msg).SetQuestion(name, dns.TypeCNAME)); err == nil {
			return aliasIn(answer, name), nil
		}
	}
	return "", fmt.Errorf("follow the CNAMEs of %s: %w", name, err)
}

func aliasIn(answer *dns.Msg, name string) string {
	for _, rr := range answer.Answer {
		if cname, ok := rr.(*dns.CNAME); ok && strings.EqualFold(cname.Hdr.Name, name) {
			return cname.Target
		}
	}
	return ""
}

// call has a webhook write or remove a record, in the form of lego's provider httpreq.
func (z *zone) call(ctx context.Context, r record, there bool) error {
	what := "cleanup"
	if there {
		what = "present"
	}
	address, err := url.JoinPath(z.GetUrl(), what) //nolint:gosec // the element is one of two constants
	if err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	body, err := json.Marshal(map[string]string{"fqdn": r.name, "value": r.value})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	if z.GetUser() != "" {
		req.SetBasicAuth(z.GetUser(), z.secret)
	}
	resp, err := z.webhook.Do(req)
	if err != nil {
		return fmt.Errorf("webhook: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("webhook: %s returned status %d for the record %s", address, resp.StatusCode, r.name)
	}
	return nil
}
