package session

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Config is what all sessions of a server share.
type Config struct {
	// GateTimeout is how long a step of an ordered change waits for the answer to the previous one.
	GateTimeout time.Duration
	// WarmingGrace is how long a new aggregated stream has to ask for all its types.
	WarmingGrace time.Duration
	// StartTime is how long an Envoy may take to start.
	StartTime time.Duration
	// MaxNames is how many resources of a type a stream asks for by name, MaxNameBytes the size of all its names.
	MaxNames, MaxNameBytes int

	Encoder       *content.Encoder
	Subscriptions *content.Subscriptions
}

// Host provides the synchronous lookups that a session needs.
type Host interface {
	// Join returns where the content of a subscription to a live type stands from now on. Leave ends that.
	Join(*content.Kind, *content.Subscription) *atomic.Pointer[content.Content]
	Leave(*content.Kind, *content.Subscription)
	// Starting reports whether the proxy first gets the stable revision, on which it can fall back. NextView ends that, and returns what
	// it should have then.
	Starting() bool
	NextView() *content.View
	// Rejection returns the proxy's last rejection of a type on another stream, nil if there is none or the proxy has recovered.
	Rejection(url string) *fsmpb.Rejection
	// NamesOf returns the names of a type in a revision.
	NamesOf(revision uint64, url string) []string
	// RevisionsBelow returns revisions before the given one whose contents the proxy may have, newest first.
	// With math.MaxUint64, it returns the fleet's newest revisions.
	RevisionsBelow(revision uint64) []*fsm.Revision
	// Stale returns a log index that this node has applied if the proxy may have seen a later state
	// than the node's, and otherwise 0.
	Stale() uint64
	// Baseline returns the baseline against which a revision is judged. If it is nil, every rejection counts.
	Baseline(revision uint64) *Baseline
	// RevisionBeforeCanary returns the revision that a rollout replaces, if the given revision is in
	// that rollout's canary step. Otherwise, it returns nil.
	RevisionBeforeCanary(revision uint64) *fsm.Revision
	// UsesCDS reports whether the proxy is an Envoy that is known to get its clusters on its aggregated
	// stream. usesLDS says whether this stream subscribes to listeners.
	UsesCDS(usesLDS bool) bool
}

// StreamInfo describes the stream of a session.
type StreamInfo struct {
	Number   uint64
	Since    time.Time
	Protocol content.Protocol
	// Only is the type of a single service, nil on an aggregated stream.
	Only *content.Kind
	// TTL: the proxy supports times to live. Secrets: it gets secrets.
	TTL, Secrets bool
	// CompleteFirstACK: the proxy takes its first ACK of clusters or listeners as proof that it has them
	// all. Until then, a change is sent together with the rejected resources.
	CompleteFirstACK bool
}

// Aggregated reports whether all types come on this stream.
func (i *StreamInfo) Aggregated() bool { return i.Only == nil }

// Session is the conversation with one proxy on one stream.
type Session struct {
	StreamInfo

	config *Config
	host   Host
	// histories are those of the fleet.
	histories *content.Histories

	// types are in the order in which responses are chosen.
	types []*typeState
	// burst is nil unless requests may be delayed (burst.go).
	burst *burst
	// isolations has the types with rejected resources (isolation.go). delivered has the last contents
	// that the proxy had apart from those resources (removal.go). Both are nil without a rejection.
	isolations map[*typeState]*isolation
	delivered  map[*typeState]*content.Content
	// nameBytes is the size of all names that the stream subscribes to.
	nameBytes int
	// nonces counts the responses.
	nonces uint64
	// unanswered is the size of all responses that the proxy has not answered.
	unanswered int
	// forcedEndpoints names the services of clusters that were sent before the stream asked for
	// endpoints.
	forcedEndpoints *content.Subscription
	// lateNacks has the errors of NACKs for abandoned responses, until the next ACK or NACK of the
	// type. If the stream ends first, the next stream must not trust the proxy's claims.
	lateNacks map[*typeState]string
	// unsubscribed has the clusters and listeners that abandoned delta responses may contain, but that
	// the proxy no longer subscribes to. If it switches to "*" before it reads those responses, it
	// applies them after all. The next ACK or NACK of the type clears the entry.
	unsubscribed map[*typeState]*content.Subscription
	// backlogs is nil until a response is abandoned or excused (overdue.go).
	backlogs map[*typeState]backlog
	// unasked has the clusters that are sent without a subscription (warming.go). It is not in types,
	// which only Handle may change. warmingKnown means that it is up to date with the subscriptions.
	unasked      *typeState
	warmingKnown bool
	// again: something was learnt that may make another response due.
	again bool
	// resumed is true if any type is resumed.
	resumed bool
	facts   []Fact
}

// New returns the session of a new stream.
func New(i StreamInfo, s *Config, h Host, histories *content.Histories) Session {
	return Session{StreamInfo: i, config: s, host: h, histories: histories}
}

// find returns the state of a type, nil if the stream has not asked for it.
func (s *Session) find(url string) *typeState { return findType(s.types, url) }

func findType(types []*typeState, url string) *typeState {
	for _, t := range types {
		if t.kind.URL == url {
			return t
		}
	}
	return nil
}

// role returns the type with a role, nil if the stream has not asked for it.
func (s *Session) role(r content.Role) *typeState {
	for _, t := range s.types {
		if t.kind.Role == r {
			return t
		}
	}
	return nil
}

// MaxTypes is the maximum number of resource types that a stream can subscribe to. A stream that
// exceeds it gets RESOURCE_EXHAUSTED.
const MaxTypes = 64

func (s *Session) addType(k *content.Kind) (*typeState, error) {
	if len(s.types) >= MaxTypes {
		return nil, status.Errorf(codes.ResourceExhausted, "the stream exceeds the limit of %d resource types", MaxTypes)
	}
	t := &typeState{kind: k}
	s.types = append(slices.Clone(s.types), t) // the reader uses the old list to decode its next request
	slices.SortStableFunc(s.types, func(a, b *typeState) int { return cmp.Compare(a.kind.Order, b.kind.Order) })
	return t, nil
}

// subscribe sets the subscription to a type. The caller has interned sub.
func (s *Session) subscribe(t *typeState, sub *content.Subscription) {
	if t.sub == sub {
		s.config.Subscriptions.Release(sub)
		return
	}
	old := t.sub
	if old != nil && !selectsAny(old) {
		s.excuseBacklog(t)
	}
	t.sub, t.set, t.wanted = sub, nil, nil
	s.nameBytes += sub.Size() - old.Size()
	if t.kind.Live {
		if old != nil {
			s.host.Leave(t.kind, old)
		}
		t.live = s.host.Join(t.kind, sub)
	}
	s.config.Subscriptions.Release(old)
}

// Close ends all subscriptions. It returns the rejections from which the proxy has not recovered
// and which the state may lack: those of earlier streams and of abandoned responses.
func (s *Session) Close() (unsettled []*fsmpb.Rejection) {
	for _, t := range s.types {
		if detail, ok := s.lateNacks[t]; ok && t.state() == stateInFlight {
			names := t.inFlight.frame.Unsure(t.inFlight.before)
			unsettled = append(unsettled, &fsmpb.Rejection{TypeUrl: t.kind.URL, Detail: detail, Resources: names})
		} else if t.earlierRejection != nil && !t.answeredOnce {
			unsettled = append(unsettled, t.earlierRejection)
		}
		if t.live != nil {
			s.host.Leave(t.kind, t.sub)
		}
		s.config.Subscriptions.Release(t.sub)
	}
	s.endWarming()
	s.types = nil
	return unsettled
}

// ForgetRevisions forgets which revisions had the contents that the proxy has: in another epoch, other revisions have the same numbers.
func (s *Session) ForgetRevisions() {
	for _, t := range s.owingTypes() {
		t.forgetRevisions()
		t.wanted.ForgetRevisions() // it may enter delivered again before the stream has its new view
	}
	clear(s.delivered)
}

// Subscriptions yields the types that the stream subscribes to, in the order in which responses are chosen.
func (s *Session) Subscriptions() iter.Seq2[string, *content.Subscription] {
	return func(yield func(string, *content.Subscription) bool) {
		for _, t := range s.types {
			if !yield(t.kind.URL, t.sub) {
				return
			}
		}
	}
}

// Unanswered returns the size of all responses that the proxy has not answered.
func (s *Session) Unanswered() int { return s.unanswered }

// Sent returns what the proxy has of a type when it has accepted the response in flight.
func (s *Session) Sent(url string) *content.Content { return s.find(url).sent }

// InFlight returns the response of a type that the proxy has not answered, nil for none.
func (s *Session) InFlight(url string) (*content.Frame, Nonce) {
	if t := s.find(url); t != nil && t.awaitsAnswer() {
		return t.inFlight.frame, Nonce{s.Number, t.inFlight.number}
	}
	return nil, Nonce{}
}

// Expect prepares a request for decoding: names that the session knows are not allocated again. Only the caller of Handle may call it.
func (s *Session) Expect(r *Request) { r.types = s.types }
