package migration

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// No default is safe for an unknown annotation of a Service. Omitting it may expose the new load
// balancer, and copying it may take over the old one, so the user must decide. A gap in these lists
// therefore causes only a refusal.

// provider matches the prefix of most cloud providers' annotations, up to the name of the setting.
const provider = `^(service\.(beta\.)?kubernetes\.io/[-a-z]*load-?balancer-|load-balancer\.hetzner\.cloud/|` +
	`oci-network-load-balancer\.oraclecloud\.com/|loadbalancer\.openstack\.org/)`

var (
	// restricting matches the annotations that decide who can reach a load balancer. On AWS, the type
	// selects a controller, whose default may be an internal one.
	restricting = regexp.MustCompile(provider + `(internal.*|private|scheme|type|nlb-target-type|address-type|source-ranges|` +
		`subnets?\d*|subnet-id|vswitch-id|network|network-id|floating-(network|subnet)(-id)?|cloud-provider-(ip-type|vlan)|` +
		`(extra-)?security-groups|manage-backend-security-group-rules|security-list-management-mode|security-group-prefix-lists|` +
		`(allow|deny)-rules|acl-(id|status|type)|disable-public-network|disable-private-ingress|use-private-ip)$|` +
		`^service\.beta\.kubernetes\.io/(azure-(allowed|deny)-.*|openstack-internal-load-balancer)$|` +
		`^service\.kubernetes\.io/qcloud-loadbalancer-internal-subnetid$|` +
		`^(cloud\.google\.com|networking\.gke\.io)/(load-balancer-type|internal-load-balancer-.*)$|` +
		`^oci\.oraclecloud\.com/(load-balancer-type|oci-network-security-groups)$|` +
		`^metallb\.(io|universe\.tf)/address-pool$`)

	// placing matches those of the restricting annotations that select a network.
	placing = regexp.MustCompile(`internal|private|scheme|subnet|vswitch|network-id|address-pool|(google\.com|gke\.io)/load-balancer-type`)

	// sendsHeader matches the annotations that turn the PROXY protocol on.
	sendsHeader = regexp.MustCompile(provider + `((enable-|uses-)?proxy-?protocol(-v[12])?)$`)

	// identifying matches the annotations with the address or name of the old load balancer, which
	// keeps serving.
	identifying = regexp.MustCompile(provider + `(name|hostname|eip-allocations|private-ipv4-addresses|ipv[46]|resource-group|` +
		`load-balancer-address)$|` +
		`^service\.beta\.kubernetes\.io/azure-(pip-name|dns-label-name)$|` +
		`^(kubernetes\.digitalocean\.com|loadbalancer\.openstack\.org)/load-balancer-id$|` +
		`^networking\.gke\.io/load-balancer-ip-addresses$|` +
		`^(metallb\.(io|universe\.tf)|kube-vip\.io)/(load[bB]alancerIPs|allow-shared-ip)$|` +
		`^external-dns\.`)

	// tuning matches the settings, as KEY=VALUE, that do not affect access.
	tuning = regexp.MustCompile(provider + `(.*(health-?(check|probe)|timeout|draining|cross-zone|access-log|resource-tags|shape)[^=]*=|` +
		`(location|network-zone|size-unit|algorithm)=|(backend-)?protocol=(?i:tcp)$)`)

	// unrelated matches the annotations of other tools, and those that controllers write as a status.
	unrelated = regexp.MustCompile(`^[^/]*$|` +
		`^([^/]*\.)?(kubectl\.kubernetes\.io|helm\.sh|argoproj\.io|fluxcd\.io|k14s\.io|cattle\.io|pulumi\.com|` +
		`prometheus\.io|datadoghq\.com|linkerd\.io|ecp\.internal)/|` +
		`^cloud\.google\.com/(neg|neg-status|l4-rbs)$|` +
		`^(service\.kubernetes\.io|networking\.gke\.io)/(backend-service|target-pool|healthcheck|firewall-rule.*|.*forwarding-rule.*|topology-.*)$|` +
		`^metallb\.(io|universe\.tf)/ip-allocated-from-pool$`)
)

type annotations = map[gatewayv1.AnnotationKey]gatewayv1.AnnotationValue

// restrictions are the settings of a Service that its replacement needs.
type restrictions struct {
	annotations annotations
	// fields are those of an EnvoyProxy's envoyService.
	fields map[string]any
}

func (r restrictions) isEmpty() bool { return len(r.annotations) == 0 && len(r.fields) == 0 }

// selectsNetwork reports whether an annotation decides where the load balancer gets its address.
func (r restrictions) selectsNetwork() bool {
	for key := range r.annotations {
		if placing.MatchString(string(key)) {
			return true
		}
	}
	return false
}

// readRestrictions fails if a setting of a Service is in doubt. own has the annotations that the user
// has already given the Gateway. expectsHeader means that its listeners need the PROXY protocol.
func readRestrictions(s *inputService, own annotations, expectsHeader bool, warnings io.Writer) (restrictions, error) {
	r := restrictions{annotations: annotations{}, fields: map[string]any{}}
	if s.kind != corev1.ServiceTypeLoadBalancer {
		r.fields["type"] = cmp.Or(s.kind, corev1.ServiceTypeClusterIP)
		return r, nil
	}
	var spec struct {
		Class   string   `json:"loadBalancerClass"`
		Address string   `json:"loadBalancerIP"`
		Ranges  []string `json:"loadBalancerSourceRanges"`
	}
	if err := decode(s.origin, "spec", s.spec, &spec); err != nil {
		return r, err
	}
	if spec.Class != "" {
		r.fields["loadBalancerClass"] = spec.Class
	}
	for i, text := range spec.Ranges {
		spec.Ranges[i] = strings.TrimSpace(text) // only a Service may have these spaces
	}
	if slices.ContainsFunc(spec.Ranges, func(text string) bool { return text != "0.0.0.0/0" }) {
		r.fields["loadBalancerSourceRanges"] = spec.Ranges
	}

	ignored := strings.FieldsFunc(s.Annotations[kinds.AnnotationIgnore], func(r rune) bool { return r == ',' || r == ' ' })
	var omitted, private, unknown []string
	if isPrivate(spec.Address) && !slices.Contains(ignored, "loadBalancerIP") {
		private = append(private, "loadBalancerIP")
	}
	for _, key := range slices.Sorted(maps.Keys(s.Annotations)) {
		value := s.Annotations[key]
		_, isOwn := own[gatewayv1.AnnotationKey(key)]
		switch {
		case isOwn, slices.Contains(ignored, key), unrelated.MatchString(key):
		case sendsHeader.MatchString(key) && value == "false":
		case restricting.MatchString(key), sendsHeader.MatchString(key) && expectsHeader:
			r.annotations[gatewayv1.AnnotationKey(key)] = gatewayv1.AnnotationValue(value)
		case identifying.MatchString(key), tuning.MatchString(key + "=" + value):
			omitted = append(omitted, key)
			if isPrivate(value) {
				private = append(private, key)
			}
		default:
			unknown = append(unknown, key)
		}
	}
	// A private address cannot be copied, but may be all that selects an internal network.
	if !r.selectsNetwork() {
		unknown = append(unknown, private...)
	}
	if len(unknown) > 0 {
		return r, errors.New(printable.Line(fmt.Sprintf(
			"these settings of the Service %s may restrict its load balancer, but cannot be copied safely: %s; "+
				`to omit them, run "kubectl -n %s annotate --overwrite service %s %s=%s", `+
				"and add what the new load balancer needs to the Gateway's spec.infrastructure.annotations before you apply it",
			s.key(), strings.Join(unknown, ", "), s.Namespace, s.Name, kinds.AnnotationIgnore, strings.Join(slices.Concat(ignored, unknown), ","))))
	}
	if len(omitted) > 0 {
		say(warnings, "warning: these annotations of the Service %s name or tune its load balancer, and are not copied: %s",
			s.key(), strings.Join(omitted, ", "))
	}
	return r, nil
}

// isPrivate reports whether a list of addresses starts with a private one.
func isPrivate(list string) bool {
	first, _, _ := strings.Cut(list, ",")
	address, err := netip.ParseAddr(strings.TrimSpace(first))
	return err == nil && address.IsPrivate()
}
