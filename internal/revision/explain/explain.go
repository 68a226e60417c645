// Package explain determines how Envoy handles a request, from the stored resources of a revision.
//
// It follows Envoy's own steps: listener, filter chain, request normalization, virtual host, route,
// HTTP filters and clusters. It never guesses. If the result depends on the client's address, on
// Envoy's version, on configuration from elsewhere or on a field that is not in knownFields, the
// outcome is unknown. Filters that run arbitrary logic are the exception: they are named, and assumed
// to pass the request on.
//
// [Map] lists all routes of a revision in the same terms, for the console's route map.
//
// The package has no state and does no I/O, so any goroutine may call it.
package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Fleet is the configuration that a fleet's proxies receive.
type Fleet struct {
	// Revision is nil for a fleet without resources.
	Revision *fsm.Revision
	// Endpoints returns the encoded ClusterLoadAssignment of a service, or nil if there is none.
	Endpoints func(service string) []byte
	// HasSecret reports whether a secret exists and the fleet may use it.
	HasSecret func(name string) bool
	// Discrepancy, if set, says why proxies may not be using the stored state of a service's endpoints
	// or of a secret. It returns "" if no reason is known.
	Discrepancy func(typeURL, name string) string
	// Reserve, if set, is called before some bytes are decoded. It may wait, and its error ends the work.
	Reserve func(bytes int) error
}

// evaluation is the state of one call of Explain. Its methods return an error if the outcome is
// unknown; the message tells the user why.
type evaluation struct {
	*decoder
	fleet Fleet
	req   *Request
	out   wire.Explanation
	// listener and chain are nil until they are selected.
	listener *listenerv3.Listener
	chain    *listenerv3.FilterChain
	// boundPort is the port of the selected listener, which may differ from the URL's.
	boundPort uint32
	// regexWork is the work spent on regular expressions so far.
	regexWork int
}

// Explain returns how the fleet's proxies handle a request.
func Explain(fleet Fleet, req *Request) wire.Explanation {
	e := &evaluation{decoder: &decoder{reserve: fleet.Reserve}, fleet: fleet, req: req}
	if fleet.Revision == nil {
		e.conclude(wire.ExplainNoListener, "the fleet has no configuration yet")
		return e.out
	}
	e.out.Revision = fleet.Revision.Info.GetRevision()
	// A sequence that ends early may have led to a conclusion, so the decoder's error comes first.
	if err := e.connect(); err != nil || e.err != nil {
		e.conclude(wire.ExplainUnknown, "%v", cmp.Or(e.err, err))
		e.out.Status, e.out.Location, e.out.Path, e.out.Backends, e.out.OtherResponses = 0, "", "", nil, nil
	}
	return e.out
}

func (e *evaluation) conclude(outcome, format string, args ...any) {
	e.out.Outcome, e.out.Detail = outcome, fmt.Sprintf(format, args...)
}

func (e *evaluation) concluded() bool { return e.out.Outcome != "" }

// respond concludes with a response from the proxy itself.
func (e *evaluation) respond(status int, format string, args ...any) {
	e.conclude(wire.ExplainRespond, format, args...)
	e.out.Status = status
}

func (e *evaluation) warn(format string, args ...any) {
	e.out.Warnings = appendNew(e.out.Warnings, fmt.Sprintf(format, args...))
}

// checkDiscrepancy warns of the result of [Fleet.Discrepancy], and reports whether there is one.
func (e *evaluation) checkDiscrepancy(typeURL, name string) bool {
	if e.fleet.Discrepancy == nil {
		return false
	}
	text := e.fleet.Discrepancy(typeURL, name)
	if text != "" {
		e.warn("%s", text)
	}
	return text != ""
}

func (e *evaluation) note(format string, args ...any) {
	e.out.Notes = appendNew(e.out.Notes, fmt.Sprintf(format, args...))
}

// appendNew appends the items that are not in the list yet.
func appendNew(to []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(to, item) {
			to = append(to, item)
		}
	}
	return to
}

// run runs steps until one concludes or fails.
func (e *evaluation) run(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil || e.concluded() {
			return err
		}
	}
	return nil
}

// setRoute records the selected route. The translator names routes ID/RULE or ID/RULE/MATCH.
func (e *evaluation) setRoute(name string) {
	e.out.Route = name
	parts := strings.SplitN(name, "/", 5)
	if len(parts) < 4 {
		return
	}
	id := strings.Join(parts[:3], "/")
	rule, err := strconv.Atoi(parts[3])
	if _, stored := e.fleet.Revision.Resource(fsm.TypeDocument, id); stored && err == nil {
		e.out.Document, e.out.Rule = id, &rule
	} else if stored && parts[0] == kinds.Ingress { // no path declares the route
		e.out.Document = id
	}
}

// load decodes a resource of the revision. The error wraps revision.ErrNotStored if there is none.
func (e *evaluation) load(typeURL, name string, into proto.Message) error {
	err := revision.ErrNotStored
	if res, ok := e.fleet.Revision.Resource(typeURL, name); ok {
		err = e.decode(res.GetBody(), into)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", fsm.ShortType(typeURL), name, err)
	}
	return nil
}

// unpack decodes an extension's configuration, and checks it with understood.
func unpack(config *anypb.Any, into proto.Message) error {
	if err := config.UnmarshalTo(into); err != nil {
		return fmt.Errorf("explain cannot evaluate %s", typeName(config))
	}
	return understood(into)
}

// typeName names the type of an extension in a message.
func typeName(config *anypb.Any) string {
	if config == nil {
		return "an extension without a typed_config"
	}
	return string(config.MessageName())
}

// extensionName returns the name of a filter's type, such as "lua" for the category "http". It
// returns "" for a type of another category.
func extensionName(config *anypb.Any, category string) string {
	rest, ok := strings.CutPrefix(string(config.MessageName()), "envoy.extensions.filters."+category+".")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, ".")
	return name
}
