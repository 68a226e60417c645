package agents

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"net"
	"regexp"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// maxTokenAddresses is the maximum number of xDS addresses that a request may set in a join token.
// A request with more gets invalid_argument.
const maxTokenAddresses = 16

// listJoinTokens serves the lists of both a fleet and a tenant.
func listJoinTokens(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	fleet := c.Param("fleet")
	if _, ok := st.Fleet(t.GetName(), fleet); fleet != "" && !ok {
		return nil, rest.FleetNotFound(t.GetName(), fleet)
	}
	p, err := c.Page("join tokens")
	if err != nil {
		return nil, err
	}
	key := func(k *fsmpb.JoinToken) string { return k.GetFleet() + " " + k.GetName() }
	visible := func(k *fsmpb.JoinToken) bool { return c.HasRole(k.GetFleet()) }
	return rest.Paginate(p, rest.SortedAfter(p.After, st.Access().JoinTokens(t.GetName(), fleet), key), key, visible, joinTokenJSON), nil
}

func joinTokenJSON(k *fsmpb.JoinToken) wire.JoinToken {
	state := wire.JoinTokenActive
	if k.GetUsed() >= k.GetUses() {
		state = wire.JoinTokenUsed
	} else if k.GetExpiresAt() <= time.Now().UnixNano() {
		state = wire.JoinTokenExpired
	}
	return wire.JoinToken{
		Name: k.GetName(), Tenant: k.GetTenant(), Fleet: k.GetFleet(), State: state, Expires: rest.Time(k.GetExpiresAt()),
		Uses: k.GetUses(), Used: k.GetUsed(), Proxy: k.GetProxy(), Ephemeral: k.GetEphemeral(), XDS: k.GetXds(),
		Index: k.GetIndex(), At: rest.Time(k.GetAt()), By: k.GetBy(),
	}
}

// putJoinToken ignores an Idempotency-Key. The secret is never stored, so a retry cannot return the
// first token; it replaces that token instead.
func (s *Service) putJoinToken(c *rest.Call) (*rest.Response, error) {
	command, err := decodeJoinToken(c)
	if err != nil {
		return nil, err
	}
	if s.deps.NewToken == nil {
		return nil, problem.New(wire.CodeEnrolmentDisabled, "enrolment is disabled on node %s, so no token was created: "+
			"start every node with --pki-dir, a directory that holds the proxy CA (proxies.crt and proxies.key) and the "+
			"node CA's certificate (nodes.crt), and with --xds-tls accept or only", s.node.Cluster.NodeID())
	}
	token, err := s.deps.NewToken()
	if err != nil {
		return nil, problem.New(wire.CodeEnrolmentDisabled, "node %s cannot create join tokens: %s",
			s.node.Cluster.NodeID(), rest.Redact(c.Principal, err.Error()))
	}
	token.Secret = make([]byte, agentapi.SecretBytes)
	if len(command.Xds) > 0 {
		token.Addresses = command.Xds
	}
	_, _ = rand.Read(token.Secret) // never fails
	hash := sha256.Sum256(token.Secret)
	command.Hash = hash[:]
	r, err := s.node.ProposeWithoutKey(c, &fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: command}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Status: rest.WriteStatus(r), Body: wire.JoinTokenCreated{
		Name: command.Name, Fleet: command.Fleet, Token: token.Encode(), Expires: rest.Time(r.GetExpiresAt()),
		Uses: command.Uses, XDS: token.Addresses, Replaced: !r.GetCreated(), FleetCreated: len(r.GetParts()) > 0,
		Index: r.GetIndex(),
	}}, nil
}

// decodeJoinToken returns the request's command, without the hash.
func decodeJoinToken(c *rest.Call) (*fsmpb.PutJoinToken, error) {
	if !rest.TokenNamePattern.MatchString(c.Param("token")) {
		return nil, problem.New(wire.CodeInvalidName, "a token name must consist of 1 to 63 letters, digits, '-', '.' or '_'")
	}
	create, err := c.QueryBool("create")
	if err != nil {
		return nil, err
	}
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.JoinTokenPut
	d := rest.DecodeBody(raw, &in)
	command := &fsmpb.PutJoinToken{
		Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Name: c.Param("token"), CreateFleet: create,
		TtlMs: time.Hour.Milliseconds(), Uses: cmp.Or(in.Uses, 1), Proxy: in.Proxy, Ephemeral: in.Ephemeral, Xds: in.XDS,
	}
	d.Parse("ttl", in.TTL, `a positive duration of at most ten years, such as "30m" or "24h"`, func(text string) bool {
		return decode.Millis(&command.TtlMs)(text) && command.TtlMs > 0 && command.TtlMs <= fsm.MaxJoinTokenTTL.Milliseconds()
	})
	if d.Valid("uses") && in.Uses == 0 {
		d.Fail(wire.CodeInvalid, "uses", "must be at least 1")
	}
	if invalid := fsm.CheckAgentID(in.Proxy); in.Proxy != "" && invalid != nil {
		d.Fail(wire.CodeInvalid, "proxy", "%s", invalid.Detail)
	}
	if len(in.XDS) > maxTokenAddresses {
		d.Fail(wire.CodeInvalid, "xds", "must have at most %d addresses, not %d", maxTokenAddresses, len(in.XDS))
	}
	for i, address := range in.XDS[:min(len(in.XDS), maxTokenAddresses)] {
		if !isDialable(address) {
			d.Fail(wire.CodeInvalid, decode.ItemPath("xds", i), `must be HOST:PORT, such as "cp.example.com:18000", not %.80q`, address)
		}
	}
	return command, d.Err()
}

var dialableName = regexp.MustCompile(`^\w[-\w.]{0,252}$`)

// isDialable reports whether an address is a DNS name or an IP address, followed by a port number.
func isDialable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if n, invalid := strconv.ParseUint(port, 10, 16); err != nil || invalid != nil || n == 0 {
		return false
	}
	if ip := net.ParseIP(host); ip != nil {
		return !ip.IsUnspecified()
	}
	return dialableName.MatchString(host)
}

func (s *Service) revokeJoinToken(c *rest.Call) (*rest.Response, error) {
	return s.node.Delete(c, &fsmpb.Command{Op: &fsmpb.Command_RevokeJoinToken{RevokeJoinToken: &fsmpb.RevokeJoinToken{
		Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Name: c.Param("token"),
	}}})
}
