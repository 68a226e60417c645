package kinds

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// These patterns match names without a prefix.
var (
	// authOrRange matches the names for logins and address rules, also if they are misspelled.
	authOrRange = regexp.MustCompile(`(?i)^auth[-_]|source.?range`)
	// otherAccessName matches the remaining names of ingress-nginx that may control access.
	otherAccessName = regexp.MustCompile(`^((enable-)?global-auth|satisfy|ssl-passthrough)|snippet|modsecurity|owasp`)
	// exactAccessName matches the names that turn on access control in ingress-nginx.
	exactAccessName = regexp.MustCompile(`^(auth-(url|type|secret|tls-secret)|.*list-source-range|` +
		`(configuration|server|modsecurity)-snippet|enable-modsecurity|ssl-passthrough)$`)
	// controlsAccess matches the words that other controllers use for access control.
	controlsAccess = regexp.MustCompile(`(?i)auth|allow-?list|white-?list|deny|black-?list|block|cidr|source-range|middleware|plugin|` +
		`snippet|jwt|oidc|waf|polic|filter|security-group|client-c`)
)

// otherController matches the prefixes of Ingress controllers' annotations.
var otherController = regexp.MustCompile(`(?i)ingress\.|nginx|haproxy|konghq|traefik|projectcontour|apisix|citrix|pomerium|zalando|higress|cilium`)

// IsAuthOrRange reports whether an annotation of ingress-nginx looks like a login or an address rule,
// even a misspelled one. The name has no prefix.
func IsAuthOrRange(name string) bool { return authOrRange.MatchString(name) }

// ConcernsAccess reports whether an annotation of ingress-nginx decides who may reach a backend, or
// blocks an Ingress because it may. The name has no prefix.
func ConcernsAccess(name string) bool {
	return IsAuthOrRange(name) || IsAccessKey(name) || otherAccessName.MatchString(name)
}

// IsForeignAccess reports whether a key without [NginxPrefix] may control access in another Ingress
// controller.
func IsForeignAccess(key string) bool {
	domain, name, _ := strings.Cut(key, "/")
	return otherController.MatchString(domain) && controlsAccess.MatchString(name)
}

// IsReprefixedAccess reports whether a key without [NginxPrefix] controls access in an ingress-nginx
// that runs with --annotations-prefix.
func IsReprefixedAccess(key string) bool {
	_, name, _ := strings.Cut(key, "/")
	return exactAccessName.MatchString(name)
}

// AccessRules returns the annotations of an Ingress or Gateway that concern access, as text to compare.
// It is empty if there are none.
func AccessRules(annotations map[string]string) string {
	var rules []string
	for key, value := range annotations {
		if isAccessRule(key) {
			rules = append(rules, key+"="+value)
		}
	}
	if rules == nil {
		return ""
	}
	slices.Sort(rules)
	text, _ := json.Marshal(append(rules, annotations[AnnotationIgnore])) // strings always encode
	return string(text)
}

func isAccessRule(key string) bool {
	if name, ok := strings.CutPrefix(key, NginxPrefix); ok {
		return ConcernsAccess(name)
	}
	return IsForeignAccess(key) || IsReprefixedAccess(key)
}
