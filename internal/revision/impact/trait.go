package impact

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// trait is a setting, under the name that users read.
type trait struct {
	aspect Aspect
	name   string
}

// traits has the settings of one message. The values may be secret, so they are only compared.
type traits map[trait]string

// encode returns a message as the value of a trait.
func encode(m proto.Message) string { return string(encoded.Marshal(m)) }

// fieldTrait classifies a field of a virtual host, route, route action or cluster. It is the allow list
// for rollbacks: a field that is not listed is Other.
func fieldTrait(name string) trait {
	switch name {
	case "type", "eds_cluster_config", "load_assignment", "dns_lookup_family":
		return trait{Backend, "backend"}
	case "health_checks", "outlier_detection":
		return trait{Balancing, "health check"}
	case "lb_policy", "common_lb_config", "ignore_health_on_host_removal":
		return trait{Balancing, "load balancing"}
	case "http_protocol_options", "http2_protocol_options", "upstream_http_protocol_options":
		return trait{Protocol, "backend protocol"}
	case "prefix_rewrite", "regex_rewrite", "path_rewrite_policy", "path_rewrite":
		return trait{Rewrite, "path rewrite"}
	case "host_rewrite_literal", "auto_host_rewrite", "host_rewrite_path_regex":
		return trait{Rewrite, "host rewrite"}
	case "timeout", "idle_timeout", "max_stream_duration", "connect_timeout":
		return trait{Timeout, "timeout"}
	case "rate_limits":
		return trait{Protection, "rate limit"}
	case "request_headers_to_add", "request_headers_to_remove", "response_headers_to_add", "response_headers_to_remove":
		name = name[:strings.Index(name, "s_to_")] + " filter"
	}
	return trait{Other, strings.ReplaceAll(name, "_", " ")}
}

// filterTrait classifies a filter. No change of a filter is safe, so this only chooses the words.
func filterTrait(name, typeURL string) trait {
	switch name {
	case generated.ExtAuthFilter, generated.OIDCFilter, generated.SelectorFilter, generated.StripHeadersFilter:
		return trait{Protection, "login"}
	case generated.UnreadableAddressFilter, generated.UntrustedPeerFilter:
		return trait{Protection, "client address check"}
	case generated.DeclaredSizeFilter, generated.BodyLimitFilter, generated.BufferedSizeFilter:
		return trait{Protection, "body limit"}
	case generated.ZstdFilter, generated.BrotliFilter, generated.GzipFilter, generated.FirstEncodingFilter:
		return trait{Other, "compression"}
	}
	switch {
	case strings.Contains(typeURL, ".rbac."):
		return trait{Protection, "allow list"}
	case strings.Contains(typeURL, "ratelimit."), name == generated.DigestFilter:
		return trait{Protection, "rate limit"}
	case strings.Contains(typeURL, "auth"), isCredentials(name):
		return trait{Protection, "login"}
	}
	return trait{Other, "filter " + strings.TrimPrefix(name, fsm.GeneratedPrefix)}
}

func isCredentials(name string) bool {
	return generated.IsFilter(name) && strings.HasSuffix(name, generated.CredentialsSuffix)
}

// addFilter adds the digest of a filter. Several filters can share a trait.
func (t traits) addFilter(name, typeURL, digest string) {
	key := filterTrait(name, typeURL)
	sum := sha256.Sum256([]byte(t[key] + digest))
	t[key] = string(sum[:])
}

// addFields adds each field that is set. Callers first clear the fields that they have handled.
func (t traits) addFields(m proto.Message) traits {
	values := map[trait][]byte{}
	for number, field := range encoded.Fields(encoded.Marshal(m)) {
		key := trait{Other, fmt.Sprint("field ", number)}
		if f := m.ProtoReflect().Descriptor().Fields().ByNumber(number); f != nil {
			key = fieldTrait(string(f.Name()))
		}
		values[key] = append(values[key], field...)
	}
	for key, value := range values {
		t[key] += string(value)
	}
	return t
}

// differences has a phrase for each trait that differs, as in "login removed".
type differences map[trait]string

func (d differences) compare(old, now traits) {
	for t, value := range old {
		if value != "" && now[t] == "" {
			d[t] = t.name + " removed"
		}
	}
	for t, value := range now {
		switch {
		case value == "", value == old[t]:
		case old[t] == "":
			d[t] = t.name + " added"
		default:
			d[t] = t.name + " changed"
		}
	}
}

// compareLists compares by position. In lists of different lengths, a trait is unchanged only if all
// items agree on it. An empty list has nothing to compare.
func (d differences) compareLists(old, now []traits) {
	if len(old) == 0 || len(now) == 0 {
		return
	}
	for i := range old {
		if len(old) == len(now) {
			d.compare(old[i], now[i])
		} else {
			d.compare(old[i], now[0])
		}
	}
	for i := 0; i < len(now) && len(old) != len(now); i++ {
		d.compare(old[0], now[i])
	}
}
