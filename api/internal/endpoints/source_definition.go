package endpoints

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Kinds of sources, as the state names them.
const (
	kindConsul     = "consul"
	kindKubernetes = "kubernetes"
	kindDNS        = "dns"
	kindHTTP       = "http"
	kindNomad      = "nomad"
)

const (
	// A source of HTTP is asked every defaultEvery, minEvery at the fastest.
	defaultEvery, minEvery, maxEvery = 5 * time.Second, time.Second, time.Hour
	// maxTextBytes is the length of texts in a source, such as a filter.
	maxTextBytes   = 4096
	maxNameServers = 10
)

// decodeSource converts the body of a PUT.
func decodeSource(d *decode.Decoder, in *wire.SourcePut, name string) *fsmpb.SourceSpec {
	if in.Name != "" && in.Name != name {
		d.Fail(wire.CodeInvalid, "name", "must match the name in the URL path, %q", name)
	}
	spec := &fsmpb.SourceSpec{
		Priority: decodePriority(d, "priority", in.Priority), Region: d.Text("region", in.Region, maxTextBytes), Zone: d.Text("zone", in.Zone, maxTextBytes),
		KeepLast: decodeKeepLast(d, "keep_last", in.KeepLast),
	}
	if in.DNS == nil && d.Present(kindDNS) { // "dns:" without anything
		in.DNS = &wire.SourceDNS{}
	}
	var kinds []string
	server := func(kind, field, address, secret, ca string) {
		kinds = append(kinds, kind)
		spec.Kind, spec.Secret, spec.Ca = kind, secret, d.Text(kind+".ca", ca, decode.MaxCABytes)
		if kind == kindKubernetes && address == fsm.InCluster {
			if spec.Address = address; secret != "" || ca != "" {
				d.Fail(wire.CodeInvalid, kind, "address %q uses the control plane's own service account: remove the \"secret\" and \"ca\" fields", address)
			}
			return
		}
		spec.Address = d.RegistryURL(decode.FieldPath(kind, field), address, kind == kindHTTP)
		if detail := rest.CheckName(secret); secret != "" && detail != "" {
			d.Fail(wire.CodeInvalidName, kind+".secret", "%s", detail)
		}
		if ca != "" {
			if err := decode.CheckCA([]byte(ca)); err != nil {
				d.Fail(wire.CodeInvalid, kind+".ca", "%v", err)
			}
		}
	}
	if x := in.Consul; x != nil {
		server(kindConsul, "address", x.Address, x.Secret, x.CA)
		decodeScope(d, spec, x)
	}
	if x := in.Kubernetes; x != nil {
		server(kindKubernetes, "address", x.Address, x.Secret, x.CA)
		if spec.Reach = x.Reach; x.Reach != "" && x.Reach != "pods" && x.Reach != "nodes" {
			d.Fail(wire.CodeInvalid, "kubernetes.reach", "must be \"pods\" or \"nodes\", not %.100q", x.Reach)
		}
	}
	if x := in.DNS; x != nil {
		kinds, spec.Kind = append(kinds, kindDNS), kindDNS
		spec.Servers = decodeNameServers(d, x.Servers)
	}
	if x := in.HTTP; x != nil {
		server(kindHTTP, "url", x.URL, x.Secret, x.CA)
		spec.TrailingSlash = strings.HasSuffix(x.URL, "/") && strings.Count(x.URL, "/") > 3 // not for http://host/
		spec.EveryMs = decodeEvery(d, "every", cmp.Or(in.Every, x.Every))
	} else if in.Every != "" {
		d.Fail(wire.CodeInvalid, "every", "only valid for sources of kind \"http\"")
	}
	if x := in.Nomad; x != nil {
		server(kindNomad, "address", x.Address, x.Secret, x.CA)
		decodeScope(d, spec, x)
	}
	if len(kinds) != 1 {
		spec.Kind = ""
		d.Fail(wire.CodeInvalid, "", "a source must have exactly one of consul, kubernetes, dns, http and nomad; this one has %d", len(kinds))
	}
	if len(in.Services) == 0 {
		d.Fail(wire.CodeInvalid, "services", "at least one service is required, such as {web: {}}")
	}
	for _, name := range slices.Sorted(maps.Keys(in.Services)) {
		if len(d.Errors) >= decode.MaxErrors {
			break
		}
		spec.Services = append(spec.Services, decodeSourceService(d, spec.Kind, name, in.Services[name]))
	}
	return spec
}

// decodeScope converts the datacenter and namespace of a Consul or Nomad server.
func decodeScope(d *decode.Decoder, spec *fsmpb.SourceSpec, in *wire.SourceServer) {
	spec.Datacenter = d.Text(spec.Kind+".datacenter", in.Datacenter, maxTextBytes)
	spec.Namespace = d.Text(spec.Kind+".namespace", in.Namespace, maxTextBytes)
	if spec.Kind == kindNomad && in.Datacenter != "" {
		d.Fail(wire.CodeInvalid, "nomad.datacenter", `only valid for Consul; for Nomad, set a filter on each service, such as 'Datacenter == "dc1"'`)
	}
}

func decodePriority(d *decode.Decoder, path string, n uint32) uint32 {
	if n > 128 { // Envoy takes no more
		d.Fail(wire.CodeInvalid, path, "must be between 0 and 128, not %d", n)
	}
	return n
}

func decodeKeepLast(d *decode.Decoder, path, text string) string {
	if age, err := time.ParseDuration(text); text != "" && text != "none" && text != "forever" && (err != nil || age <= 0) {
		d.Fail(wire.CodeInvalid, path, "must be \"none\", \"forever\" or a duration such as \"10m\", not %.100q", text)
	}
	return text
}

func decodeEvery(d *decode.Decoder, path, text string) int64 {
	if text == "" {
		return defaultEvery.Milliseconds()
	}
	every, err := time.ParseDuration(text)
	if err != nil || every < minEvery || every > maxEvery {
		d.Fail(wire.CodeInvalid, path, "must be a duration between %s and %s, not %.100q", minEvery, maxEvery, text)
	}
	return every.Milliseconds()
}

// decodeNameServers returns addresses with ports.
func decodeNameServers(d *decode.Decoder, all []string) (out []string) {
	if len(all) > maxNameServers {
		d.Fail(wire.CodeInvalid, "dns.servers", "at most %d servers are allowed", maxNameServers)
		return nil
	}
	for i, text := range all {
		if ip, err := netip.ParseAddr(text); err == nil {
			text = net.JoinHostPort(ip.String(), "53")
		}
		if _, err := netip.ParseAddrPort(text); err != nil {
			d.Fail(wire.CodeInvalid, decode.ItemPath("dns.servers", i), "must be an IP address with an optional port, not %.100q", text)
		}
		out = append(out, text)
	}
	return out
}

// decodeSourceService converts one service. Fields that mean nothing for a kind are mistakes.
func decodeSourceService(d *decode.Decoder, kind, name string, in wire.SourceService) *fsmpb.SourceService {
	at := decode.FieldPath("services", name)
	if detail := rest.CheckName(name); detail != "" {
		d.Fail(wire.CodeInvalidName, at, "%s", detail)
	}
	for _, f := range []struct {
		name  string
		given bool
		kinds string
	}{
		{"service", in.Service != "", "consul kubernetes nomad"},
		{"host", in.Host != "", kindDNS},
		{"srv", in.SRV != "", kindDNS},
		{"where", len(in.Where) > 0, kindHTTP},
		{"tag", in.Tag != "", "consul nomad"},
		{"filter", in.Filter != "", "consul nomad"},
	} {
		if f.given && !strings.Contains(f.kinds, kind) { // "" is in all
			d.Fail(wire.CodeInvalid, decode.FieldPath(at, f.name), "only valid for these kinds of source: %s", strings.ReplaceAll(f.kinds, " ", ", "))
		}
	}
	for field, text := range map[string]string{
		"service": in.Service, "host": in.Host, "srv": in.SRV, "port": string(in.Port), "tag": in.Tag, "filter": in.Filter, "region": in.Region, "zone": in.Zone,
	} {
		d.Text(decode.FieldPath(at, field), text, maxTextBytes)
	}
	if problem := dnsProblem(in); kind == kindDNS && problem != "" {
		d.Fail(wire.CodeInvalid, at, "%s", problem)
	}
	out := &fsmpb.SourceService{
		Name: name, Service: in.Service, Host: in.Host, Srv: in.SRV, Where: pairs(in.Where), Port: string(in.Port), Tag: in.Tag, Filter: in.Filter,
		Priority: in.Priority, Weight: in.Weight, Region: in.Region, Zone: in.Zone, KeepLast: decodeKeepLast(d, decode.FieldPath(at, "keep_last"), in.KeepLast),
	}
	if in.Priority != nil {
		decodePriority(d, decode.FieldPath(at, "priority"), *in.Priority)
	}
	return out
}

func dnsProblem(in wire.SourceService) string {
	switch {
	case (in.Host == "") == (in.SRV == ""):
		return "exactly one of \"host\" (with \"port\") and \"srv\" is required"
	case in.Host != "" && in.Port == "":
		return fmt.Sprintf("a port is required for %.100s, because A and AAAA records do not include one", in.Host)
	}
	return ""
}
