package session

import (
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/xds/content"
)

// Handle processes a request. Next returns the responses that it needs. An error ends the stream.
func (s *Session) Handle(r *Request, now time.Time) (Outcome, error) {
	if r.TooMany {
		return Outcome{}, status.Errorf(codes.ResourceExhausted,
			"the request exceeds the limit of %d resource names; split the fleet into smaller fleets", r.Limit)
	}
	if s.joinBurst(r) {
		return Outcome{}, nil
	}
	s.endBurst()
	t := s.find(r.TypeURL)
	if t == nil {
		k, err := s.requestedKind(r)
		if err != nil {
			return Outcome{}, err
		}
		t = s.find(k.URL) // on a single service the request need not name the type
		if t == nil {
			return Outcome{FirstOfType: true}, s.handleFirst(k, r)
		}
	}
	a := s.handleAnswer(t, r, now)
	if s.Protocol == content.Delta {
		s.startBurst(t, r, now)
		return a, s.handleDelta(t, r)
	}
	return a, s.handleState(t, r, a.Answered != nil)
}

// handleFirst processes the first request of a type.
func (s *Session) handleFirst(k *content.Kind, r *Request) error {
	t, err := s.addType(k)
	if err != nil {
		return err
	}
	if k.Role == content.RoleCluster {
		s.endWarming()
	} else if s.unasked == nil && s.role(content.RoleCluster) == nil {
		s.warmingKnown = false // the new type may be the missing evidence
	}
	t.listHash, t.implicitWildcard = r.ListHash, r.Sub == nil && len(r.Names)+len(r.Subscribe)+len(r.Unsubscribe) == 0
	if s.Protocol == content.Delta {
		s.subscribe(t, s.subscriptionOf(r, r.Subscribe, t.implicitWildcard))
		s.resume(t, r.Initial)
	} else {
		s.subscribe(t, s.subscriptionOf(r, r.Names, t.implicitWildcard))
		t.claimedVersion, t.resumed = r.Version, r.Version != ""
		if t.kind.SentWhole {
			t.requireResponse()
		}
	}
	s.resumed = s.resumed || t.resumed
	if t.resumed && s.host.Starting() {
		// The first request of the stream looked like that of a new proxy, because this one has no
		// clusters. Now it claims to have resources of another type.
		s.host.NextView()
	}
	if x := s.host.Rejection(k.URL); x != nil {
		s.distrust(t, x)
	}
	return s.checkNames()
}

// checkNames returns an error if the names that the stream subscribes to are too large.
func (s *Session) checkNames() error {
	if limit := s.config.MaxNameBytes; s.nameBytes > limit {
		return status.Errorf(codes.ResourceExhausted,
			"the stream's subscribed resource names exceed the limit of %d bytes", limit)
	}
	return nil
}

// MaxTypeURL bounds the length of the type URLs that a client can make the server remember.
const MaxTypeURL = 512

func (s *Session) requestedKind(r *Request) (*content.Kind, error) {
	if s.Only == nil {
		if r.TypeURL == "" {
			return nil, status.Error(codes.InvalidArgument, "type_url is required in an ADS request")
		}
		if len(r.TypeURL) > MaxTypeURL {
			return nil, status.Errorf(codes.InvalidArgument, "type_url exceeds the limit of %d bytes", MaxTypeURL)
		}
		return content.KindOf(r.TypeURL), nil
	}
	if r.TypeURL != "" && r.TypeURL != s.Only.URL {
		return nil, status.Errorf(codes.InvalidArgument, "type_url must be %s for this xDS service, got %s", s.Only.URL, r.TypeURL)
	}
	return s.Only, nil
}

// subscriptionOf returns the interned subscription that a request asks for.
func (s *Session) subscriptionOf(r *Request, names []string, implicit bool) *content.Subscription {
	if s := r.Sub; s != nil {
		r.Sub = nil
		return s
	}
	names, star := content.SplitStar(names)
	return s.config.Subscriptions.Intern(star || implicit, names)
}

// handleState processes a state-of-the-world request, which lists everything that the stream wants.
func (s *Session) handleState(t *typeState, r *Request, answered bool) error {
	if !r.sameNames {
		s.replaceNames(t, r)
	}
	// The proxy repeats the nonce of a response that it has accepted. Envoy does that to get
	// endpoints again for a cluster that warms.
	if !answered && s.answers(r, t.ackedNumber) {
		t.requireRefresh()
	}
	return s.checkNames()
}

// replaceNames replaces the subscription by the names of a request.
func (s *Session) replaceNames(t *typeState, r *Request) {
	t.listHash = r.ListHash
	t.implicitWildcard = t.implicitWildcard && r.Sub == nil && len(r.Names) == 0 // once names were given, an empty list is no wildcard
	old := t.sub
	s.subscribe(t, s.subscriptionOf(r, r.Names, t.implicitWildcard))
	if old != t.sub {
		s.forceAsked(t, content.Without(t.sub.Names, old.Names), nil)
		if t.kind.SentWhole && t.sub.Wildcard && !old.Wildcard {
			t.requireResponse()
		}
	}
}

// handleDelta processes a delta request, which adds to the subscription and removes from it.
func (s *Session) handleDelta(t *typeState, r *Request) error {
	if len(r.Subscribe)+len(r.Unsubscribe) == 0 {
		return nil
	}
	plus, plusStar := content.SplitStar(r.Subscribe)
	minus, minusStar := content.SplitStar(r.Unsubscribe)
	old := t.sub
	wildcard := old.Wildcard && !minusStar || plusStar
	names := content.Merge(old.Names, plus, minus)
	if len(names) > s.config.MaxNames {
		return status.Errorf(codes.ResourceExhausted,
			"the stream exceeds the limit of %d resource names per type", s.config.MaxNames)
	}
	s.subscribe(t, s.config.Subscriptions.Intern(wildcard, names))
	s.forceAsked(t, plus, minus)
	if plusStar && !old.Wildcard {
		t.forceForgotten(old)
		t.force(s.unsubscribed[t])
	}
	if plusStar {
		t.requireResponse()
	}
	return s.checkNames()
}

// forceAsked makes sure that newly subscribed names are answered even if the proxy has them. So a
// virtual host is sent again with each new host, because a request in Envoy waits for that alias. If a
// wildcard still covers a name that was unsubscribed, the proxy is told about it again. Subscribing to
// a rejected name means that the proxy wants to try again.
func (s *Session) forceAsked(t *typeState, plus, minus []string) {
	var again []string
	for _, name := range plus {
		if t.kind.OnDemand || t.sent.Find(name) != nil {
			again = append(again, name)
		}
	}
	if t.isParked() && slices.ContainsFunc(plus, t.parked.Mentions) {
		s.retry(t, func(x *fault) bool { return x.hasAny(plus) })
	}
	if t.sub.Wildcard {
		again = append(again, content.Without(minus, plus)...)
	}
	if len(again) > 0 {
		t.force(content.SubscriptionTo(again))
	}
}

// forceForgotten is called when a stream subscribes to "*" again. The proxy dropped what the first
// wildcard had given it, so that must be sent again.
func (t *typeState) forceForgotten(old *content.Subscription) {
	if forgotten := t.sent.NamesBeside(old); len(forgotten) > 0 {
		t.force(content.SubscriptionTo(forgotten))
	}
}

// rememberUnsubscribed adds to Session.unsubscribed, before the response in flight is abandoned. It omits
// names that do not exist, because a client could invent any number of them.
func (s *Session) rememberUnsubscribed(t *typeState) {
	if s.Protocol != content.Delta || !t.kind.SentWhole || t.sub.Wildcard {
		return
	}
	if s.unsubscribed == nil {
		s.unsubscribed = map[*typeState]*content.Subscription{}
	}
	names := slices.DeleteFunc(t.sent.NamesBeside(t.sub), func(name string) bool { return t.sent.Find(name).State == content.Absent })
	s.unsubscribed[t] = content.SubscriptionTo(names).With(s.unsubscribed[t])
}

// resume starts a type on a delta stream with the versions that the proxy claims to have.
func (s *Session) resume(t *typeState, initial []content.Claim) {
	if len(initial) == 0 {
		if t.sub.Wildcard {
			t.requireResponse()
		}
		return
	}
	t.resumed = true
	t.assume(content.Claimed(t.kind, t.sub, initial))
	if t.kind.IsEndpoints() {
		t.force(s.forcedEndpoints)
	}
}
