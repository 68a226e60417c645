package impact

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// decodedChain is a filter chain without its virtual hosts.
type decodedChain struct {
	// common is everything that applies to all routes, and traits names some of it.
	common string
	traits traits
	// optional has the generated filters that run only for the routes that enable them. One site's first
	// login adds them to a shared chain, which does not change the other sites.
	optional map[string]string
}

func (x *index) decodeChain(ch *revision.Chain, isGenerated bool) *decodedChain {
	if known := x.decodedChains[ch]; known != nil {
		return known
	}
	d := &decodedChain{traits: traits{}, optional: map[string]string{}}
	x.decodedChains[ch] = d
	settings := x.reader.DecodeChain(ch)
	config := settings.Chain
	manager := cmp.Or(settings.Manager, &hcmv3.HttpConnectionManager{})
	if last := len(config.Filters) - 1; ch.Manager != nil && last >= 0 {
		if ch.Extension != "" { // the source and the default configuration matter too
			d.common = encode(config.Filters[last])
		}
		config.Filters = config.Filters[:last]
	}
	if isGenerated { // these accompany the optional filters
		manager.LocalReplyConfig = nil
		config.Filters = slices.DeleteFunc(config.Filters, func(f *listenerv3.Filter) bool { return f.GetName() == generated.GuardFilter })
	}
	for _, f := range config.Filters {
		d.traits.addFilter(f.GetName(), f.GetTypedConfig().GetTypeUrl(), x.digest(encode(f))+x.extension(f.GetName(), ""))
	}
	manager.HttpFilters = slices.DeleteFunc(manager.HttpFilters, func(f *hcmv3.HttpFilter) bool {
		value := x.digest(encode(f)) + x.extension(f.GetName(), "")
		if isGenerated && f.GetDisabled() {
			d.optional[f.GetName()] = value
			return true
		}
		d.traits.addFilter(f.GetName(), cmp.Or(f.GetTypedConfig().GetTypeUrl(), cmp.Or(f.GetConfigDiscovery().GetTypeUrls()...)), value)
		return false
	})
	if tls := settings.TLS; tls.GetCommonTlsContext() != nil {
		d.traits[trait{Protection, "client certificate check"}] = encode(tls.RequireClientCertificate) +
			encode(&tlsv3.CommonTlsContext{ValidationContextType: tls.CommonTlsContext.ValidationContextType})
		d.traits[trait{Other, "certificate"}] = encode(&tlsv3.CommonTlsContext{
			TlsCertificates: tls.CommonTlsContext.TlsCertificates, TlsCertificateSdsSecretConfigs: tls.CommonTlsContext.TlsCertificateSdsSecretConfigs,
		})
	}
	d.common += encode(config) + encode(manager)
	return d
}

// extension returns a digest of an extension config, or "" if there is none. A credentials filter has
// an entry for each policy, and the policy "" stands for the rest.
func (x *index) extension(name, policy string) string {
	if body := x.body(fsm.TypeExtension, name); body != nil && x.extensions[name] == nil {
		x.extensions[name] = map[string]string{"": x.digest(string(body))}
		if isCredentials(name) {
			config, composite := &corev3.TypedExtensionConfig{}, &matchingv3.ExtensionWithMatcher{}
			x.decode(body, config)
			x.decode(config.GetTypedConfig().GetValue(), composite)
			x.extensions[name][""] = x.digest(encode(composite.GetXdsMatcher().GetOnNoMatch()))
			for id, entry := range composite.GetXdsMatcher().GetMatcherTree().GetExactMatchMap().GetMap() {
				x.extensions[name][id] = x.digest(encode(entry))
			}
		}
	}
	return x.extensions[name][policy]
}

// digest identifies a filter's configuration together with the changed clusters that it calls.
func (x *index) digest(config string) string {
	text := []byte(config)
	for _, name := range x.called {
		if !x.charge(1 + len(config)/searchRatio) {
			break
		}
		if mentions(config, name) {
			res, _ := x.revision.Resource(fsm.TypeCluster, name)
			text = append(text, res.GetHash()...)
		}
	}
	sum := sha256.Sum256(text)
	return string(sum[:])
}

// compareChains returns the differences for all routes of a chain. It returns nil, rather than an empty
// map, if the filters of single routes cannot differ either.
func (c *comparison) compareChains(old, now *revision.Chain, isGenerated bool) differences {
	d, known := c.chains[[2]*revision.Chain{old, now}]
	if known {
		return d
	}
	if !bytes.Equal(old.Body, now.Body) || c.called != nil || c.changesExtensionOf(old) {
		a, b := c.before.decodeChain(old, isGenerated), c.after.decodeChain(now, isGenerated)
		d = differences{}
		d.compare(a.traits, b.traits)
		if len(d) == 0 && a.common != b.common {
			d[trait{Other, "filter chain"}] = "filter chain changed"
		}
	}
	c.chains[[2]*revision.Chain{old, now}] = d
	return d
}

// changesExtensionOf reports whether one of a chain's filters receives another configuration through ECDS.
func (c *comparison) changesExtensionOf(ch *revision.Chain) bool {
	if c.changed[fsm.TypeExtension] == nil {
		return false
	}
	return c.anyChanged(fsm.TypeExtension, encoded.All(ch.Body, encoded.ChainFilters, encoded.FilterName)) ||
		c.anyChanged(fsm.TypeExtension, encoded.All(ch.Manager, encoded.ManagerFilters, encoded.FilterName))
}
