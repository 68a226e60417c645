package pki

import (
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
)

const (
	selfLife    = 7 * 24 * time.Hour
	selfRenewal = 24 * time.Hour
)

// SelfIssued is a node certificate that exists only in memory, so renewing it needs neither a
// writable directory nor a quorum. [Files.Watch] renews it daily, and when the node CA changes.
type SelfIssued struct {
	cas     *Directory
	request Request

	mu     sync.Mutex
	pair   *Pair
	issuer *Authority
	issued time.Time
}

// NewSelfIssued returns the certificate of a node, or nil if the directory has no nodes.key.
func NewSelfIssued(cas *Directory, nodeID string, hosts []string) *SelfIssued {
	if cas.Current().Nodes == nil {
		return nil
	}
	return &SelfIssued{cas: cas, request: Request{Who: spiffe.Name{Node: nodeID}, Hosts: hosts, For: selfLife}}
}

// Supplies reports whether f uses this certificate. s may be nil.
func (s *SelfIssued) Supplies(f *Files) bool { return s != nil && f.source.Self == s }

func (s *SelfIssued) current() (*Pair, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Use the wall clock, as certificates do: the monotonic clock ignores suspension and corrections.
	now, issuer := time.Now().Round(0), s.cas.Current().Nodes
	if age := now.Sub(s.issued); issuer == s.issuer && age > -time.Minute && age < selfRenewal {
		return s.pair, nil
	}
	pair, err := issuer.Issue(s.request)
	if err != nil {
		return nil, err
	}
	s.pair, s.issuer, s.issued = pair, issuer, now
	return pair, nil
}
