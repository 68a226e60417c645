package site

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Kubernetes' limits for the names of objects and the values of labels.
const (
	maxObjectName = 253
	maxLabelValue = 63
)

// nameHashBytes is the size of the hash that ends a shortened name.
const nameHashBytes = 8

// Read returns the settings of a site, or nil if the fleet's documents do not have it. managed says
// whether the tenant has a managed certificate that is named after the host.
func Read(host string, documents Lookup, managed bool) *wire.SiteSpec {
	return readOnlySite(host, documents).read(managed)
}

func (s site) read(managed bool) *wire.SiteSpec {
	if s.listenerSet() == nil {
		return nil
	}
	spec := &wire.SiteSpec{}
	s.readBackend(spec)
	s.readRedirect(spec)
	s.readSplit(spec)
	s.readMaintenance(spec)
	s.readPaths(spec)
	s.readRuleOptions(spec)
	s.readPorts(spec)
	spec.Alias = s.aliases()
	s.readTLS(spec, managed)
	s.readGateway(spec)
	s.readProxyHeaders(spec)
	s.readOptions(spec)
	return spec
}

// URL returns the URL at which proxies serve a site, or "" if it has none.
func URL(host string, documents Lookup) string {
	s := site{host: host, Lookup: documents}
	l := cmp.Or(s.listener(httpsListener), s.listener(httpListener))
	if l == nil {
		return ""
	}
	port := int(l.Port) + int(s.gatewaySettings().PortOffset)
	if s.isPort() {
		return s.portURL(l.Name, port)
	}
	if usual := map[string]int{httpListener: defaultHTTPPort, httpsListener: defaultHTTPSPort}; port != usual[l.Name] {
		host = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return l.Name + "://" + host + "/"
}

// site is a host's part of a set of documents.
type site struct {
	// host is in lower case and ASCII, and may start with "*.". It may also be :PORT.
	host string
	Lookup

	// decoded has the results of find by ID. It is nil if the documents can change, as in a plan.
	decoded map[string]*document
}

// readOnlySite returns a site that decodes each of its documents only once.
func readOnlySite(host string, documents Lookup) site {
	return site{host: host, Lookup: documents, decoded: map[string]*document{}}
}

// find is like [Lookup.find]. Callers must not modify the result.
func (s site) find(id string) *document {
	d, isKnown := s.decoded[id]
	if isKnown {
		return d
	}
	d = s.Lookup.find(id)
	if s.decoded != nil {
		s.decoded[id] = d
	}
	return d
}

// name returns the name of the site's documents, with a suffix. Names cannot contain "*".
func (s site) name(suffix string) string {
	if s.isPort() {
		return portNamePrefix + s.host[1:] + suffix
	}
	return shorten(strings.Replace(s.host, "*", "wildcard", 1), maxObjectName-len(suffix)) + suffix
}

// label returns the value of [wire.LabelExpose] on the site's documents. Unlike their names, it
// differs between *.example.com and wildcard.example.com.
func (s site) label() string {
	if s.isPort() {
		return policyapi.PortSitePrefix + s.host[1:]
	}
	return shorten(strings.Replace(s.host, "*.", "wildcard_", 1), maxLabelValue)
}

// shorten replaces the end of a name that is longer than limit with a hash.
func shorten(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	hash := "-" + hex.EncodeToString(sum[:nameHashBytes])
	return strings.TrimRight(name[:limit-len(hash)], ".-") + hash
}

// mayBeShortened is true for every name from which [shorten] has removed the end, and for few others.
func mayBeShortened(name string) bool {
	hash := name[strings.LastIndexByte(name, '-')+1:]
	return len(hash) == hex.EncodedLen(nameHashBytes)
}

// id returns the ID of the site's document of a kind.
func (s site) id(kind string) string { return wire.DocumentID(kind, "", s.name("")) }

func (s site) redirectID() string { return wire.DocumentID("HTTPRoute", "", s.name("-redirect")) }

// owns reports whether a document, which may be nil, is part of the site. Gateways are shared.
func (s site) owns(d *document) bool {
	return d != nil && d.Kind != "Gateway" &&
		(d.Metadata.Labels[wire.LabelExpose] == s.label() || d.Metadata.Labels[policyapi.LabelExposePolicy] == s.label())
}

// own returns the document with an ID if it is part of the site, or else nil.
func (s site) own(id string) *document {
	if d := s.find(id); s.owns(d) {
		return d
	}
	return nil
}

func (s site) listenerSet() *document { return s.own(s.id("ListenerSet")) }
