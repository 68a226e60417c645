package dns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

const (
	// maxRequest is the timeout of one query. Each server gets this many attempts.
	maxRequest, attempts = 2 * time.Second, 2
	// udpSize is the advertised EDNS buffer size. Larger responses risk IP fragmentation.
	udpSize = 1232
	// maxAliases is the number of CNAME records that are followed with separate queries.
	maxAliases = 8
)

// ask returns a name's records of one type, and their TTL. A name that does not exist has none.
func (r *Resolver) ask(ctx context.Context, name string, kind uint16) (records []dns.RR, ttl time.Duration, err error) {
	r.asked <- struct{}{}
	defer func() { <-r.asked }()
	ttl = maxPause
	for target, n := dns.Fqdn(name), 0; n < maxAliases; n++ {
		response, err := r.askServers(ctx, target, kind)
		if err != nil {
			return nil, 0, fmt.Errorf("look up %s: %w", name, err)
		}
		for _, record := range response.Answer {
			ttl = min(ttl, time.Duration(record.Header().Ttl)*time.Second)
			if alias, ok := record.(*dns.CNAME); ok {
				target = alias.Target
			} else if record.Header().Rrtype == kind {
				records = append(records, record)
			}
		}
		switch {
		case len(records) > 0:
			return records, ttl, nil
		case len(response.Answer) == 0, response.Rcode == dns.RcodeNameError, hasAuthority(response, dns.TypeSOA):
			return nil, retryAfter, nil
		}
		// A server without recursion does not follow an alias into another zone.
	}
	return nil, 0, fmt.Errorf("look up %s: more than %d aliases", name, maxAliases)
}

// askServers tries the servers in turn and returns the first conclusive response. Simple
// servers set no flags at all, so a lame response counts if every server gives one.
func (r *Resolver) askServers(ctx context.Context, name string, kind uint16) (response *dns.Msg, err error) {
	err = errors.New("no DNS server is configured")
	for range attempts {
		lame := 0
		for _, server := range r.servers {
			switch response, err = r.query(ctx, server, name, kind); {
			case err != nil:
			case response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError:
				err = fmt.Errorf("%s returned %s", server, dns.RcodeToString[response.Rcode])
			case isReferral(response):
				err = fmt.Errorf("%s returned a referral: use a recursive resolver or the zone's own name servers", server)
			case isLame(response):
				lame++
				if lame == len(r.servers) {
					return response, nil
				}
				err = fmt.Errorf("%s returned no records, but is neither authoritative nor recursive", server)
			default:
				return response, nil
			}
		}
	}
	return nil, err
}

// isLame reports whether a response is empty and comes from a server that cannot know the name.
func isLame(m *dns.Msg) bool {
	isEmpty := m.Rcode == dns.RcodeSuccess && len(m.Answer) == 0
	return isEmpty && !m.Authoritative && !m.RecursionAvailable
}

// isReferral reports whether a response points to other servers instead of saying that there are
// no records (RFC 2308, section 2.2).
func isReferral(m *dns.Msg) bool {
	return m.Rcode == dns.RcodeSuccess && len(m.Answer) == 0 && !m.Authoritative &&
		hasAuthority(m, dns.TypeNS) && !hasAuthority(m, dns.TypeSOA)
}

func hasAuthority(m *dns.Msg, kind uint16) bool {
	return slices.ContainsFunc(m.Ns, func(record dns.RR) bool { return record.Header().Rrtype == kind })
}

// query asks one server over UDP, and again over TCP if the response may be incomplete.
func (r *Resolver) query(ctx context.Context, server, name string, kind uint16) (*dns.Msg, error) {
	question := new(dns.Msg).SetQuestion(name, kind).SetEdns0(udpSize, false)
	response, err := r.exchange(ctx, "udp", server, question)
	if err == nil && response.IsEdns0() == nil &&
		(response.Rcode == dns.RcodeFormatError || response.Rcode == dns.RcodeNotImplemented) {
		question = new(dns.Msg).SetQuestion(name, kind) // the server does not support EDNS
		response, err = r.exchange(ctx, "udp", server, question)
	}
	switch {
	case err != nil && response == nil:
		return nil, err
	case err != nil, response.Truncated: // some servers cut a response in the middle of a record
		return r.exchange(ctx, "tcp", server, question)
	case response.Len() > udpSize/2:
		// Consul drops records that do not fit, and by default does not set the truncation flag.
		if whole, err := r.exchange(ctx, "tcp", server, question); err == nil && len(whole.Answer) > 0 {
			return whole, nil
		}
	}
	return response, nil
}

func (r *Resolver) exchange(ctx context.Context, network, server string, question *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, maxRequest)
	defer cancel()
	conn, err := r.dial(ctx, network, server)
	if err != nil {
		return nil, registry.Steady(err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // also when this function ends
	answer, _, err := new(dns.Client).ExchangeWithConnContext(ctx, question, &dns.Conn{Conn: conn})
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%s is not responding", server)
	}
	return answer, registry.Steady(err)
}
