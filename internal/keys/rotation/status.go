package rotation

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
)

// maxNeeds is the number of entries in needed_by. If there are more, the last one counts the rest.
const maxNeeds = 50

// Node has the keys that a node is running with.
type Node struct {
	CAs         *pki.CAs          // nil without --pki-dir
	NodeCA      *x509.Certificate // the issuer of the node's certificate
	JWT, Gossip [][]byte
	// Issuers has the authority key ID of each connected proxy's certificate, by fingerprint.
	Issuers map[string][]byte
}

// Describe adds the node's keys to its answer.
func (n Node) Describe(a *fsmpb.KeysAnswer) {
	for kind, keys := range map[string][][]byte{wire.KeyJWT: n.JWT, wire.KeyGossip: n.Gossip} {
		for i, key := range keys {
			a.Keys = append(a.Keys, &fsmpb.LoadedKey{Kind: kind, Id: fingerprint(key), Signs: i == 0})
		}
	}
	if n.CAs == nil {
		return
	}
	add := func(kind string, c, signer *x509.Certificate) {
		a.Keys = append(a.Keys, &fsmpb.LoadedKey{
			Kind: kind, Id: fingerprint(c.Raw), Signs: c.Equal(signer), NotBefore: c.NotBefore.UnixNano(),
		})
	}
	a.NodeCa, a.ProxyIssuers = n.CAs.NodeBundle, map[string]string{}
	for _, c := range certificates(n.CAs.NodeBundle) {
		add(wire.KeyNodeCA, c, n.NodeCA)
	}
	for certificate := range n.Issuers {
		a.ProxyIssuers[certificate] = ""
	}
	for _, c := range certificates(n.CAs.ProxyBundle) {
		add(wire.KeyProxyCA, c, n.CAs.Proxies.Certificate())
		for certificate, issuer := range n.Issuers {
			if bytes.Equal(issuer, c.SubjectKeyId) {
				a.ProxyIssuers[certificate] = fingerprint(c.Raw)
			}
		}
	}
}

// Trusting reports whether a node is between Trust and Sign: it has new keys, but still accepts
// invitations that the old node CA has signed. cas must include that CA's key.
func Trusting(cas *pki.CAs) bool {
	signer := cas.Nodes.Certificate()
	return slices.ContainsFunc(certificates(cas.NodeBundle), func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubject, signer.RawSubject) && c.NotBefore.After(signer.NotBefore)
	})
}

type keyName struct{ kind, id string }

// survey is the merged answers of the nodes.
type survey struct {
	keys map[keyName]*wire.ClusterKey
	// newest has the youngest CA of each kind.
	newest map[string]*fsmpb.LoadedKey
	// syncs has the latest sync of each agent, by enrolment ID.
	syncs   map[string]agentSync
	issuers map[string]string
	// stableMs is the time since the last node started. A sync before then may have been followed by
	// one with that node, which had other CAs and has forgotten the sync.
	stableMs int64
	nodes    int
}

type agentSync struct {
	*fsmpb.AgentKeys

	node string
}

// Status merges the nodes' answers to a KeysQuery, and finds the users of each old key.
func Status(st *fsm.State, answers []*fsmpb.Answer, failed map[string]error) *wire.ClusterKeys {
	s := &survey{
		keys: map[keyName]*wire.ClusterKey{}, newest: map[string]*fsmpb.LoadedKey{}, syncs: map[string]agentSync{},
		issuers: map[string]string{}, stableMs: 1<<63 - 1, nodes: len(answers),
	}
	out := &wire.ClusterKeys{Keys: []wire.ClusterKey{}}
	for _, a := range answers {
		s.add(a.GetNode(), a.GetKeys())
		for _, e := range kinds[0].entries(a.GetKeys().GetNodeCa()) {
			if !strings.Contains(out.NodeCA, e.text) {
				out.NodeCA += e.text
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(failed)) {
		out.Missing = append(out.Missing, wire.MissingNode{Node: node, Reason: "it is unreachable"})
	}
	if at := st.EvictedCertificateSeenAt(); at > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("proxies with certificates were connected until %s, but their records "+
			"were evicted at the quota; after a rotation, they need new certificates", time.Unix(0, at).UTC().Format(time.RFC3339)))
	}
	s.countCiphertexts(st)
	for _, k := range kinds {
		first, trusted := len(out.Keys), 0
		for name, key := range s.keys {
			if name.kind != k.name {
				continue
			}
			if k.ca != "" && key.ID != s.newest[k.name].GetId() {
				key.NeededBy = append(s.agentsNeeding(st, k.name), s.proxiesNeeding(st, key)...)
			}
			if len(key.TrustedOn) > 0 {
				trusted++
			}
			if n := len(key.NeededBy); n > maxNeeds {
				key.NeededBy = append(key.NeededBy[:maxNeeds-1], fmt.Sprintf("and %d more", n-maxNeeds+1))
			}
			key.NeededBy = append([]string{}, key.NeededBy...)
			out.Keys = append(out.Keys, *key)
		}
		slices.SortFunc(out.Keys[first:], func(a, b wire.ClusterKey) int {
			return cmp.Or(len(b.SignsOn)-len(a.SignsOn), strings.Compare(a.ID, b.ID))
		})
		out.Rotating = out.Rotating || trusted > 1
	}
	return out
}

func (s *survey) key(kind, id string) *wire.ClusterKey {
	name := keyName{kind, id}
	if s.keys[name] == nil {
		s.keys[name] = &wire.ClusterKey{Kind: kind, ID: id, SignsOn: []string{}, TrustedOn: []string{}}
	}
	return s.keys[name]
}

func (s *survey) add(node string, a *fsmpb.KeysAnswer) {
	keys := slices.Clone(a.GetKeys())
	for i, id := range a.GetSecretsKeys() {
		keys = append(keys, &fsmpb.LoadedKey{Kind: wire.KeySecrets, Id: id, Signs: i == 0})
	}
	for _, k := range keys {
		key := s.key(k.Kind, k.Id)
		if slices.Contains(key.TrustedOn, node) {
			continue // the file has it twice
		}
		if key.TrustedOn = append(key.TrustedOn, node); k.Signs {
			key.SignsOn = append(key.SignsOn, node)
		}
		if k.NotBefore >= s.newest[k.Kind].GetNotBefore() {
			s.newest[k.Kind] = k
		}
	}
	for _, sync := range a.GetAgents() {
		if known, ok := s.syncs[sync.Enrolment]; !ok || sync.AgeMs < known.AgeMs {
			s.syncs[sync.Enrolment] = agentSync{sync, node}
		}
	}
	maps.Copy(s.issuers, a.GetProxyIssuers())
	s.stableMs = min(s.stableMs, a.GetUptimeMs())
}

// newestCA returns the CA that a rotation is introducing.
func (s *survey) newestCA(kind string) *wire.ClusterKey { return s.key(kind, s.newest[kind].GetId()) }

// countCiphertexts fills in the users of the secrets keys, including keys that no node has.
func (s *survey) countCiphertexts(st *fsm.State) {
	// Until Sign, the key that encrypts is the old one.
	beforeSign := s.newest[wire.KeyNodeCA] != nil && len(s.newestCA(wire.KeyNodeCA).SignsOn) == 0
	for c := range st.Ciphertexts() {
		key := s.key(wire.KeySecrets, c.KeyID)
		if len(key.SignsOn) == s.nodes && !beforeSign {
			continue
		}
		if len(key.NeededBy) == 0 && st.ReadOnly() != nil {
			key.NeededBy = append(key.NeededBy, "read-only mode, which prevents re-encryption: run `ecpctl cluster read-only off`")
		}
		// The names of ACME values begin with a control character.
		key.NeededBy = append(key.NeededBy, fmt.Sprintf("%s %s/%s", c.Kind, c.Tenant, strings.TrimPrefix(c.Name, "\x01")))
	}
}

// agentsNeeding lists the agents that may not trust the newest node CA, or may not have a certificate
// from the newest proxy CA.
func (s *survey) agentsNeeding(st *fsm.State, kind string) (out []string) {
	providers, lack := s.newestCA(kind).TrustedOn, "has not confirmed the new CA yet"
	if kind == wire.KeyProxyCA {
		providers, lack = s.newestCA(kind).SignsOn, "has not confirmed a new certificate yet"
	}
	for agent := range st.Access().AllAgents() {
		var reason string
		switch sync, ok := s.syncs[agent.Enrolment]; {
		case !ok || sync.AgeMs > s.stableMs:
			reason = "has not synced since a node last restarted"
		case sync.Problem != "":
			reason = "reports a problem: " + sync.Problem
		case !sync.Confirmed || !slices.Contains(providers, sync.node):
			reason = lack
		default:
			continue
		}
		out = append(out, fmt.Sprintf("agent %s/%s %s", agent.Tenant, agent.Id, reason))
	}
	return out
}

// proxiesNeeding lists the proxies without an agent that may depend on an old CA. The nodes cannot
// see their files, so only a connection is evidence.
func (s *survey) proxiesNeeding(st *fsm.State, old *wire.ClusterKey) (out []string) {
	renewed := s.newestCA(old.Kind).SignsOn
	for p := range st.AllProxies() {
		if p.Credential == nil || p.Enrolment != "" {
			continue
		}
		reason := "is not connected"
		if issuer, connected := s.issuers[p.Credential.Fingerprint]; connected && len(p.Streams) > 0 {
			needs := issuer == old.ID
			if reason = "uses a certificate from this CA"; old.Kind == wire.KeyNodeCA {
				reason = "may not trust the new CA"
				needs = !slices.ContainsFunc(p.Streams, func(x *fsmpb.Stream) bool { return slices.Contains(renewed, x.Node) })
			}
			if !needs {
				continue
			}
		}
		out = append(out, fmt.Sprintf("proxy %s/%s has no agent and %s", p.Tenant, p.Id, reason))
	}
	return out
}
