package ingress

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// settings apply to the whole Gateway.
type settings struct {
	// defaults are the annotations that every Ingress inherits.
	defaults map[string]*value
	// hsts is the value of Strict-Transport-Security, or empty.
	hsts                       string
	underscores, proxyProtocol bool
	// trustedProxies may name the client in X-Forwarded-For.
	trustedProxies []string
	// trustsScheme means that a load balancer sets X-Forwarded-For, and X-Forwarded-Proto for the client's scheme.
	trustsScheme bool
	// minTLS and maxTLS are both empty, or both versions such as "1.2".
	minTLS, maxTLS string
	listener       policyapi.IngressSettings
	// carried has the keys of the ConfigMap that have an effect, by the name of the equivalent annotation.
	carried map[string]string
	// unusable means that an annotation of the Gateway is blocked, which blocks all of its Ingresses.
	unusable bool
}

// Classes of the keys of the ConfigMap.
var (
	// defaultKey matches the keys that are defaults for the annotation with the same name.
	defaultKey = regexp.MustCompile(`^((white|allow|deny)list-source-range|(force-)?ssl-redirect|proxy-(body-size|(connect|read|send)-timeout)|` +
		`upstream-hash-by|app-root|global-auth-.*)$`)
	// gatewayKey matches the keys that keep their meaning as annotations of the Gateway.
	gatewayKey = regexp.MustCompile(`^(hsts(-.*)?|enable-underscores-in-headers|use-proxy-protocol|use-forwarded-headers|enable-real-ip|` +
		`proxy-real-ip-cidr|forwarded-for-header|block-.*|` + strings.Join(listenerKeys, "|") + `)$`)
)

// keptHeaders is the finding for a trusted load balancer.
const keptHeaders = "Backends get only the client's address in X-Forwarded-For and X-Real-IP. Except with enable-real-ip, " +
	"X-Forwarded-Host, -Port and -Proto are passed on, as in ingress-nginx, so the load balancer must set or remove them. " +
	"X-Forwarded-Host does not replace Host, so the load balancer must keep that."

// readSettings reads the ConfigMap and the Gateway's defaults, and returns the findings about them.
func (c *converter) readSettings() Findings {
	report := &Report{Ingress: &Ingress{}}
	keys := &source{Report: report, values: map[string]*value{}, reported: map[Finding]bool{}}
	c.defaults, c.carried = map[string]*value{}, map[string]string{}
	if c.ConfigMap != nil {
		ignored := splitList(c.ConfigMap.Annotations[ignoreAnnotation])
		for _, key := range slices.Sorted(maps.Keys(c.ConfigMap.Data)) {
			switch v := (&value{text: strings.TrimSpace(c.ConfigMap.Data[key]), field: "data." + key}); {
			case slices.Contains(ignored, key):
				keys.add(Note, v.field, "This is dropped, because %s lists it.", ignoreAnnotation)
			case v.text == "" && key != "no-auth-locations": // the same as no value
			case defaultKey.MatchString(key):
				name := strings.TrimPrefix(key, "global-")
				c.defaults[name], c.carried[name] = v, v.text
			case slices.Contains(retryKeys, key):
				// The value is reported as not converted, but its presence turns off the retry of GET and HEAD.
				keys.values[key], c.carried[key] = v, v.text
				c.defaults[key] = &value{text: v.text, field: v.field, read: true}
			case gatewayKey.MatchString(key):
				keys.values[key], c.carried[key] = v, v.text
			default:
				keys.values[key] = v
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Gateway.Annotations)) {
		v := &value{text: strings.TrimSpace(c.Gateway.Annotations[key]), field: annotationAt(key)}
		switch name, ours := strings.CutPrefix(key, prefix); {
		case !ours:
		case gatewayKey.MatchString(name), kinds.IsBlockingKey(name) && classify(name).effect == Note:
			keys.values[name] = v
		case defaultKey.MatchString(name):
			c.defaults[strings.TrimPrefix(name, "global-")] = v
		default:
			c.defaults[name] = v
		}
	}
	c.readClientSettings(keys)
	c.readListenerSettings(keys)
	for _, key := range slices.Sorted(maps.Keys(keys.values)) {
		switch v := keys.values[key]; {
		case v.read:
		case kinds.IsBlockingKey(key) && v.text != "false":
			keys.report(Blocked, key, "This setting may control access, and is not converted. Replace it, and then remove it.")
		case kinds.IsBlockingKey(key):
			keys.report(Note, key, unneeded)
		case tuningNote(key) != "":
			keys.report(Note, key, "%s", tuningNote(key))
		default:
			keys.report(Partial, key, "This setting is not converted. Check whether you need a policy for it.")
		}
	}
	own, _ := kinds.ParseGateway(c.Gateway.Annotations) // the translator reports the errors
	if own.TrustedHops > 0 {
		c.trustsScheme = true
		keys.add(Note, annotationAt(kinds.AnnotationTrustedHops), keptHeaders)
	}
	if own.TrustedProxies != nil && c.trustedProxies == nil {
		c.trustsScheme = true // the listener replaces the headers of other peers
	}
	if own.AllowRepeatedSlashes || own.AllowEscapedSlashes {
		keys.add(Blocked, annotationAt(kinds.AnnotationAllow), "With this, //admin or /%%2Fadmin evades the access control of /admin. Remove the values for slashes.")
	}
	c.unusable = slices.ContainsFunc(report.Findings, func(f Finding) bool {
		return f.Effect == Blocked && strings.HasPrefix(f.Field, annotationAt(""))
	})
	c.parse(&source{Report: report, values: c.defaults, reported: keys.reported})
	return report.Findings
}

func (c *converter) readClientSettings(keys *source) {
	if keys.flag("hsts", true) {
		c.hsts = "max-age=" + strconv.Itoa(keys.number("hsts-max-age", 365*24*60*60))
		if keys.flag("hsts-include-subdomains", true) {
			c.hsts += "; includeSubDomains"
		}
		if keys.flag("hsts-preload", false) {
			c.hsts += "; preload"
		}
	}
	c.underscores, c.proxyProtocol = keys.flag("enable-underscores-in-headers", false), keys.flag("use-proxy-protocol", false)
	forwarded, realIP := keys.flag("use-forwarded-headers", false), keys.flag("enable-real-ip", false)
	if !c.proxyProtocol && !forwarded && !realIP {
		return
	}
	trusted := keys.ranges("proxy-real-ip-cidr")
	if trusted == nil {
		trusted = []string{"0.0.0.0/0"}
	}
	if c.proxyProtocol {
		if !slices.Contains(trusted, "0.0.0.0/0") {
			keys.report(Blocked, "proxy-real-ip-cidr", "Envoy accepts a PROXY header from any address. "+
				"Let only the load balancer reach the proxies, and then remove this.")
		}
		if forwarded {
			keys.report(Partial, "use-forwarded-headers", "With the PROXY protocol, X-Forwarded-Proto and X-Forwarded-Host are not trusted. "+
				"If the load balancer terminates TLS, redirects to HTTPS loop.")
		}
		return
	}
	c.trustedProxies, c.trustsScheme = trusted, forwarded
	if header := keys.text("forwarded-for-header"); header != "" && !strings.EqualFold(header, "X-Forwarded-For") {
		keys.report(Blocked, "forwarded-for-header", "Only X-Forwarded-For is converted. Let the load balancer set that header.")
	}
	cause := "enable-real-ip"
	if forwarded {
		cause = "use-forwarded-headers"
	}
	keys.report(Note, cause, keptHeaders)
}
