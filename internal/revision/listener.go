package revision

import (
	"bytes"
	"fmt"
	"iter"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// Listener is a listener with its filter chains.
type Listener struct {
	Name string
	// Generated is set if documents generated the listener.
	Generated bool
	// Settings has all fields except for the filter chains. Its ApiListener, if set, is empty.
	Settings *listenerv3.Listener
	// Chains has the ordinary filter chains in their order, and then the default one.
	Chains []*Chain

	// skippedNames has the server names of the chains that [Reader.SkipChains] leaves out.
	skippedNames []string
}

// Chain is a filter chain.
type Chain struct {
	// Body is the encoded FilterChain. That of an API listener has the configuration as its only filter.
	Body []byte
	// Default marks a listener's default filter chain.
	Default     bool
	ServerNames []string

	// Filter is the configuration of the last network filter, as an encoded Any. It is nil if there is none.
	Filter []byte
	// Extension is the name of the resource that Filter comes from through ECDS, or "".
	Extension string
	// Manager is the encoded HttpConnectionManager in Filter. It is nil unless the chain routes HTTP.
	Manager []byte
	// Err says why the configuration of the last filter is not available through ECDS.
	Err error
}

// Listeners yields the revision's listeners by name.
func (r *Reader) Listeners() iter.Seq[*Listener] {
	return func(yield func(*Listener) bool) {
		for res := range r.revision.Resources(fsm.TypeListener) {
			if l := r.Listener(res); r.err != nil || !yield(l) {
				return
			}
		}
	}
}

// Listener reads one of the revision's listeners, in the form of [ListenerBody].
func (r *Reader) Listener(res *fsmpb.Resource) *Listener {
	l := &Listener{Name: res.GetName(), Generated: r.revision.IsGenerated(res.GetName()), Settings: &listenerv3.Listener{}}
	if l.Generated && (r.focus != nil || r.skipsChain != nil) {
		res = &fsmpb.Resource{Name: l.Name, Body: r.withoutOmittedChains(l, res.GetBody())}
	}
	body := ListenerBody(r.revision, res)
	if !r.mayScan(body) {
		return l
	}
	r.decode(encoded.Without(body, encoded.ListenerChains, encoded.ListenerDefaultChain, encoded.ListenerAPI), l.Settings)
	for chain := range encoded.Values(body, encoded.ListenerChains) {
		l.Chains = append(l.Chains, r.chain(chain))
	}
	if chain := encoded.Last(body, encoded.ListenerDefaultChain); chain != nil {
		c := r.chain(chain)
		c.Default = true
		l.Chains = append(l.Chains, c)
	}
	if api := encoded.Last(body, encoded.ListenerAPI); api != nil {
		l.Settings.ApiListener = &listenerv3.ApiListener{}
		if config := encoded.Last(api, encoded.APIConfig); config != nil {
			filter := encoded.Append(nil, encoded.FilterConfig, config)
			l.Chains = append(l.Chains, r.chain(encoded.Append(nil, encoded.ChainFilters, filter)))
		}
	}
	return l
}

// IsRepetition reports whether this is the HTTP/3 listener of a Gateway, which only repeats the routes
// of its TCP listener.
func (l *Listener) IsRepetition() bool {
	return l.Generated && l.Settings.GetUdpListenerConfig().GetQuicOptions() != nil
}

func (r *Reader) chain(body []byte) *Chain {
	c := &Chain{Body: body}
	for name := range encoded.Values(body, encoded.ChainMatch, encoded.MatchServerNames) {
		c.ServerNames = append(c.ServerNames, string(name))
	}
	filter := encoded.Last(body, encoded.ChainFilters)
	if discovery := encoded.Last(filter, encoded.FilterDiscovery); discovery != nil {
		c.Extension = encoded.Text(filter, encoded.FilterName)
		c.Filter, c.Err = r.discoverFilter(c.Extension, discovery)
	} else {
		c.Filter = encoded.Last(filter, encoded.FilterConfig)
	}
	c.Manager = managerIn(c.Filter)
	return c
}

// discoverFilter returns the configuration that a filter receives through ECDS.
func (r *Reader) discoverFilter(name string, discovery []byte) ([]byte, error) {
	if !r.fromUs(encoded.Last(discovery, encoded.DiscoverySource)) {
		return nil, fmt.Errorf("the configuration of filter %s does not come from this control plane", name)
	}
	extension, err := r.load(fsm.TypeExtension, name)
	if !r.mayScan(extension) {
		return nil, r.err
	}
	return encoded.Last(extension, encoded.ExtensionConfig), err
}

// managerIn returns the HttpConnectionManager in an encoded Any, or nil if it has another type.
func managerIn(config []byte) []byte {
	if !bytes.HasSuffix(encoded.Last(config, encoded.AnyType), []byte(".v3.HttpConnectionManager")) {
		return nil
	}
	if manager := encoded.Last(config, encoded.AnyValue); manager != nil {
		return manager
	}
	return []byte{}
}

// ChainSettings is a decoded filter chain without its virtual hosts.
type ChainSettings struct {
	// Chain has all filters, but lacks the configuration of a connection manager.
	Chain *listenerv3.FilterChain
	// Manager is nil unless the chain routes HTTP. Its inline tables have only their [TableSettings].
	Manager *hcmv3.HttpConnectionManager
	// TLS is nil unless the chain terminates TLS over TCP.
	TLS *tlsv3.DownstreamTlsContext
}

// DecodeChain decodes the settings of a filter chain.
func (r *Reader) DecodeChain(c *Chain) ChainSettings {
	out := ChainSettings{Chain: &listenerv3.FilterChain{}}
	if c.Manager == nil {
		r.decode(c.Body, out.Chain)
	} else {
		r.decode(withoutLastConfig(c.Body), out.Chain)
		manager := encoded.Replace(c.Manager, TableSettings, encoded.ManagerTable)
		manager = encoded.Replace(manager, ScopeSettings, encoded.ManagerScopes, encoded.ScopesList, encoded.ListScopes)
		out.Manager = &hcmv3.HttpConnectionManager{}
		r.decode(manager, out.Manager)
	}
	if tls := new(tlsv3.DownstreamTlsContext); out.Chain.GetTransportSocket().GetTypedConfig().UnmarshalTo(tls) == nil {
		out.TLS = tls
	}
	return out
}

// withoutLastConfig returns a filter chain whose last filter lacks its typed_config.
func withoutLastConfig(chain []byte) []byte {
	out := encoded.Without(chain, encoded.ChainFilters)
	filters := encoded.All(chain, encoded.ChainFilters)
	for i, filter := range filters {
		if i == len(filters)-1 {
			filter = encoded.Without(filter, encoded.FilterConfig)
		}
		out = encoded.Append(out, encoded.ChainFilters, filter)
	}
	return out
}
