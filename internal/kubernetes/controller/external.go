package controller

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// ExternalHosts are the hosts that objects may make proxies connect to by name or address. An
// arbitrary host could be another namespace's backend, or Envoy's own admin interface. The zero
// value allows none.
type ExternalHosts struct {
	names    []string
	networks []netip.Prefix
}

// ParseExternalHosts parses DNS names, wildcards such as *.example.com, IP addresses, CIDRs and "*".
func ParseExternalHosts(patterns []string) (h ExternalHosts, _ error) {
	for _, pattern := range patterns {
		name := strings.TrimSuffix(strings.ToLower(strings.TrimSpace(pattern)), ".")
		if network, err := netip.ParsePrefix(name); err == nil {
			h.networks = append(h.networks, network)
		} else if ip, err := netip.ParseAddr(name); err == nil {
			h.networks = append(h.networks, netip.PrefixFrom(ip, ip.BitLen()))
		} else if name == "*" || validation.IsDNS1123Subdomain(strings.TrimPrefix(name, "*.")) == nil {
			h.names = append(h.names, name)
		} else {
			return h, fmt.Errorf("%q is not a DNS name, a wildcard such as *.example.com, a CIDR or *", pattern)
		}
	}
	return h, nil
}

// allows does not resolve names, so a CIDR admits only IP addresses.
func (h ExternalHosts) allows(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return slices.Contains(h.names, "*") || slices.ContainsFunc(h.networks, func(n netip.Prefix) bool { return n.Contains(ip) })
	}
	host = strings.TrimSuffix(host, ".")
	return slices.ContainsFunc(h.names, func(name string) bool {
		suffix, wildcard := strings.CutPrefix(name, "*")
		return host == name || wildcard && strings.HasSuffix(host, suffix)
	})
}

// allowedName returns the host that a Service's externalName stands for, or "" if it is not allowed.
// The API server admits only lower case. A name keeps its trailing dot, which turns off the search
// domains, but an IP address with one would be looked up in DNS.
func (h ExternalHosts) allowedName(name string) string {
	if ip, err := netip.ParseAddr(strings.TrimSuffix(name, ".")); err == nil {
		name = ip.String()
	}
	if !h.allows(name) {
		return ""
	}
	return name
}

func (h ExternalHosts) allowsBackend(spec any) bool {
	for _, e := range decode[policyapi.BackendSpec](encode(spec)).Endpoints {
		if e.FQDN != nil && !h.allows(strings.ToLower(e.FQDN.Hostname)) || e.IP != nil && !h.allows(e.IP.Address) {
			return false
		}
	}
	return true
}

// checkURLs says why one of a policy's URLs is not allowed, or returns "". HTTPS needs no entry,
// because Envoy sends nothing to a server without a trusted certificate for the host.
func (h ExternalHosts) checkURLs(urls ...string) string {
	for _, text := range urls {
		u, err := url.Parse(text)
		if text != "" && (err != nil || u.Scheme != "https" && !h.allows(strings.ToLower(u.Hostname()))) {
			return fmt.Sprintf("the URL %.200q is not allowed: use HTTPS or backendRefs, or add its host to the controller's --external-hosts", text)
		}
	}
	return ""
}

func (f *fleet) urlProblem(_ *view, o *object) string {
	return f.ExternalHosts.checkURLs(policyOf(o).urls...)
}

// restrict marks a Gateway's collector if its host is not allowed. The nodes then report that in the
// Gateway's status, and serve it without the collector. A Backend with such a host loses its spec,
// and a Service its externalName; both then count as missing.
func (h ExternalHosts) restrict(x any) any {
	if s, ok := x.(*corev1.Service); ok {
		s.Spec.ExternalName = h.allowedName(s.Spec.ExternalName)
	}
	u, ok := x.(*unstructured.Unstructured)
	if ok && u.GetKind() == policyapi.KindBackend && !h.allowsBackend(u.Object["spec"]) {
		delete(u.Object, "spec")
	}
	if !ok || u.GetKind() != kindGateway {
		return x
	}
	annotations := u.GetAnnotations()
	value, named := annotations[kinds.AnnotationOTLP]
	if settings, _ := kinds.ParseGateway(annotations); named && !h.allows(settings.Collector.Host) {
		annotations[kinds.AnnotationOTLP] = kinds.ForbiddenPrefix + value
		u.SetAnnotations(annotations)
	}
	return u
}
