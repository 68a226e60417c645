package ads

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/sdshash"
)

// Field numbers of the discovery messages. Both protocols use the same ones for names, and for the
// fields of responses.
const (
	requestNames, deltaType, deltaInitial, deltaError                         = 3, 2, 5, 7
	stateNonce, deltaNonce                                                    = 5, 6
	stateType, stateError                                                     = 4, 6
	responseVersion, responseResources, responseType, responseNonce           = 1, 2, 4, 5
	deltaRemoved                                                              = 6
	resourceVersion, resourceBody, resourceName, resourceAliases, resourceTTL = 1, 2, 3, 4, 6

	mapKey, statusMessage          = 1, 2
	anyType, anyValue              = 1, 2
	durationSeconds, durationNanos = 1, 2
)

// Resources are resources by type URL and name.
type Resources map[string]map[string]agentapi.Resource

// Index arranges resources for lookup.
func Index(list ...agentapi.Resource) Resources {
	out := Resources{}
	for _, r := range list {
		if out[r.TypeURL] == nil {
			out[r.TypeURL] = map[string]agentapi.Resource{}
		}
		out[r.TypeURL][r.Name] = r
	}
	return out
}

// request has the fields of a discovery request that matter when resources never change.
type request struct {
	typeURL string
	// names are the new subscriptions in the delta protocol, and otherwise all subscriptions.
	names     []string
	initial   []string // the resources that Envoy received on an earlier delta stream
	rejection string
	nonce     string
}

func parseRequest(message []byte, delta bool) (*request, error) {
	r := &request{}
	err := eachField(message, func(number protowire.Number, value []byte) {
		switch {
		case number == requestNames:
			r.names = append(r.names, string(value))
		case delta && number == deltaType, !delta && number == stateType:
			r.typeURL = string(value)
		case delta && number == deltaNonce, !delta && number == stateNonce:
			r.nonce = string(value)
		case delta && number == deltaInitial:
			r.initial = append(r.initial, stringField(value, mapKey))
		case delta && number == deltaError, !delta && number == stateError:
			r.rejection = cmp.Or(stringField(value, statusMessage), "no details")
		}
	})
	slices.Sort(r.names)
	return r, err
}

// eachField visits the length-delimited fields of a message.
func eachField(message []byte, visit func(protowire.Number, []byte)) error {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tag:])
			visit(number, value)
		}
		message = message[size:]
	}
	return nil
}

// stringField returns a field of a message, or "" if the field is missing or malformed.
func stringField(message []byte, want protowire.Number) (s string) {
	_ = eachField(message, func(number protowire.Number, value []byte) {
		if number == want {
			s = string(value)
		}
	})
	return s
}

type stream struct {
	resources Resources
	delta     bool
	names     map[string][]string // of the last request of each type
	sent      map[string]*sent
	nonce     int
	// extensions are the names that await a response. loadingListeners means that Envoy has yet to ACK or
	// NACK the last listeners.
	extensions       []string
	loadingListeners bool
}

// respond returns the encoded response to a request, or nil if it needs none or is about extensions.
func (s *stream) respond(r *request) []byte {
	s.answered(r)
	previous, subscribed := s.names[r.typeURL]
	s.names[r.typeURL] = r.names
	if r.typeURL == envoyfile.TypeListener {
		s.loadingListeners = false
	}
	if r.typeURL == envoyfile.TypeExtension && len(r.names) > 0 {
		s.holdExtensions(r, previous)
		return nil
	}
	if subscribed && (len(r.names) == 0 || !s.delta && slices.Equal(r.names, previous)) {
		return nil
	}
	available, names := s.resources[r.typeURL], slices.Concat(r.names, r.initial)
	if len(r.names) == 0 || slices.Contains(r.names, "*") {
		names = slices.AppendSeq(names, maps.Keys(available))
	}
	slices.Sort(names)
	names = slices.Compact(names)
	s.remember(r.typeURL, names)
	if s.delta && r.typeURL == envoyfile.TypeSecret && len(names) > 1 {
		// A split would repeat a rejected secret, and Envoy's statistics would then show it as accepted.
		s.sentOf(r.typeURL).queueSingly(names[1:])
		names = names[:1]
	}
	return s.encode(r.typeURL, names)
}

func (s *stream) encode(typeURL string, names []string) []byte {
	s.nonce++
	t := s.sentOf(typeURL)
	t.unanswered = append(t.unanswered, unanswered{strconv.Itoa(s.nonce), names})
	s.loadingListeners = s.loadingListeners || typeURL == envoyfile.TypeListener
	b := appendField(nil, responseVersion, "ecp-agent")
	b = appendField(b, responseType, typeURL)
	b = appendField(b, responseNonce, strconv.Itoa(s.nonce))
	for _, name := range names {
		resource, ok := s.resources[typeURL][name]
		if typeURL == envoyfile.TypeSecret && t.hasSplit {
			resource.Body = sdshash.Vary(resource.Body)
		}
		switch {
		case !ok && s.delta && name != "*":
			// As with a node, Envoy then does not wait for a service without endpoints.
			b = appendField(b, deltaRemoved, name)
		case !ok:
		case s.delta:
			b = appendField(b, responseResources, encodeResource(resource))
		case resource.TTLMillis > 0:
			const wrapper = "type.googleapis.com/envoy.service.discovery.v3.Resource"
			b = appendField(b, responseResources, encodeAny(wrapper, encodeResource(resource)))
		default:
			b = appendField(b, responseResources, encodeAny(resource.TypeURL, resource.Body))
		}
	}
	return b
}

func encodeAny(typeURL string, value []byte) []byte {
	return appendField(appendField(nil, anyType, typeURL), anyValue, value)
}

func encodeResource(r agentapi.Resource) []byte {
	b := appendField(nil, resourceVersion, r.Version)
	b = appendField(b, resourceBody, encodeAny(r.TypeURL, r.Body))
	b = appendField(b, resourceName, r.Name)
	for _, alias := range r.Aliases {
		b = appendField(b, resourceAliases, alias)
	}
	if r.TTLMillis > 0 {
		ttl := protowire.AppendTag(nil, durationSeconds, protowire.VarintType)
		ttl = protowire.AppendVarint(ttl, uint64(r.TTLMillis/1000))
		ttl = protowire.AppendTag(ttl, durationNanos, protowire.VarintType)
		ttl = protowire.AppendVarint(ttl, uint64(r.TTLMillis%1000*1e6))
		b = appendField(b, resourceTTL, ttl)
	}
	return b
}

func appendField[T string | []byte](b []byte, number protowire.Number, value T) []byte {
	b = protowire.AppendTag(b, number, protowire.BytesType)
	return append(protowire.AppendVarint(b, uint64(len(value))), value...)
}
