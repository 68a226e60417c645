package site

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// backendTLSOption says how to verify https:// targets, which are stored in a Backend.
func backendTLSOption() option {
	return option{
		fields: []string{"backend_ca", "backend_insecure"}, kind: backendKind, path: "tls.ca",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			isPlain := func(target string) bool { return !usesTLS(target) }
			switch ca := patch.BackendCA; {
			case slices.ContainsFunc(patch.Targets, usesTLS) && slices.ContainsFunc(patch.Targets, isPlain):
				fail("targets", "cannot have both https:// and plain targets")
			case ca != "" && patch.BackendInsecure:
				fail("backend_insecure", "cannot be combined with a CA")
			case strings.Contains(ca, "PRIVATE KEY"):
				fail("backend_ca", "must not contain a private key")
			case ca != "" && !strings.Contains(ca, "-----BEGIN CERTIFICATE-----"):
				fail("backend_ca", "must contain PEM certificates")
			}
			patch.BackendCA = strings.TrimPrefix(patch.BackendCA, "\ufeff")
		},
		read: func(s site, from object, to *wire.SiteSpec) {
			to.BackendInsecure = get[bool](from, "tls", "insecureSkipVerify")
			if refs := list(get[object](from, "tls"), "caCertificateRefs"); len(refs) == 1 && refs[0]["name"] == s.name("") {
				to.BackendCA = get[string](s.decode(s.id("ConfigMap")), "data", "ca.crt")
			}
		},
		write: (*Plan).writeBackendTLS,
	}
}

func (p *Plan) writeBackendTLS(to object) error {
	in, tls, id := p.patch, get[object](to, "tls"), p.after.id("ConfigMap")
	isSet := in.BackendCA != "" || in.BackendInsecure
	isReset := p.resets("backend_ca") && tls["caCertificateRefs"] != nil || p.resets("backend_insecure") && get[bool](tls, "insecureSkipVerify")
	switch {
	case tls == nil && isSet && p.patch.Path != nil:
		return invalid("path", "the options for https:// targets apply only to the site's own; add the path without them, then edit spec.tls of its Backend")
	case tls == nil && in.BackendInsecure:
		return invalid("backend_insecure", "only https:// targets have certificates to verify")
	case tls == nil && isSet:
		return invalid("backend_ca", "only https:// targets have certificates to verify")
	case !isSet && !isReset:
		return nil
	}
	for _, field := range verificationFields() {
		delete(tls, field)
	}
	if in.BackendCA == "" {
		if in.BackendInsecure {
			tls["insecureSkipVerify"] = true
		} else {
			tls["wellKnownCACertificates"] = "System"
		}
		p.remove(id)
		return nil
	}
	if p.after.own(id) == nil {
		if err := p.create(id, nil); err != nil {
			return err
		}
	}
	p.edit(id, func(o object) {
		delete(o, "spec")
		// Checkouts of the same file on Windows and on Linux differ in their line endings.
		if stored := get[string](o, "data", "ca.crt"); !slices.Equal(strings.Fields(stored), strings.Fields(in.BackendCA)) {
			at(o, "data")["ca.crt"] = in.BackendCA
		}
	})
	tls["caCertificateRefs"] = []object{{"group": "", "kind": "ConfigMap", "name": p.after.name("")}}
	return nil
}

// checkPathTLS points out the paths that users may expect to be verified like the site's own targets.
func (p *Plan) checkPathTLS() error {
	tlsOf := func(id string) object { return get[object](p.after.decode(id), "spec", "tls") }
	if p.patch.Path == nil && p.patch.BackendCA == "" && !p.patch.BackendInsecure {
		return nil
	}
	if own := tlsOf(p.after.id(backendKind)); own == nil || own["wellKnownCACertificates"] != nil {
		return nil
	}
	for _, prefix := range prefixes(p.after.rules(), isPathRule) {
		if id := wire.DocumentID(backendKind, "", p.after.pathBackend(prefix)); tlsOf(id)["wellKnownCACertificates"] != nil {
			p.notice("path", "unlike the site's own targets, those of %s are verified with the system's CAs; to change that, edit spec.tls of %s", prefix, id)
		}
	}
	return nil
}

func usesTLS(target string) bool { return strings.HasPrefix(target, httpsPrefix) }

// backendAddresses returns the endpoints of a Backend, which may be nil, as targets.
func backendAddresses(backend object) (targets []string) {
	spec, prefix := get[object](backend, "spec"), ""
	if spec["tls"] != nil {
		prefix = httpsPrefix
	}
	for _, e := range list(spec, "endpoints") {
		host := cmp.Or(get[string](e, "ip", "address"), get[string](e, "fqdn", "hostname"))
		port := cmp.Or(get[float64](e, "ip", "port"), get[float64](e, "fqdn", "port"))
		targets = append(targets, prefix+net.JoinHostPort(host, fmt.Sprint(port)))
	}
	return targets
}

// serverName returns the DNS name that all targets have, or "".
func serverName(targets []string) (name string) {
	for _, target := range targets {
		host, _, _ := net.SplitHostPort(strings.TrimPrefix(target, httpsPrefix))
		if _, notIP := netip.ParseAddr(host); notIP == nil || name != "" && name != host {
			return ""
		}
		name = host
	}
	return name
}

// writeEndpoints sets the targets of one of the site's Backends, and creates it with a label if it
// is missing.
func (p *Plan) writeEndpoints(label, id string, targets []string) error {
	if p.after.own(id) == nil {
		if err := p.createWith(label, id, object{}); err != nil {
			return err
		}
	}
	var endpoints []object
	for _, target := range targets {
		host, portText, _ := net.SplitHostPort(strings.TrimPrefix(target, httpsPrefix)) // it is normalized
		port, _ := strconv.Atoi(portText)
		e := object{"fqdn": object{"hostname": host, "port": port}}
		if _, notIP := netip.ParseAddr(host); notIP == nil {
			e = object{"ip": object{"address": host, "port": port}}
		}
		endpoints = append(endpoints, e)
	}
	p.edit(id, func(backend object) {
		spec, oldName := at(backend, "spec"), serverName(backendAddresses(backend))
		if spec["endpoints"] = endpoints; !usesTLS(targets[0]) {
			delete(spec, "tls")
			return
		}
		if spec["tls"] == nil {
			spec["tls"], oldName = object{"wellKnownCACertificates": "System"}, ""
		}
		if tls := at(spec, "tls"); get[string](tls, "sni") == oldName { // any other name is an edit
			if tls["sni"] = serverName(targets); tls["sni"] == "" {
				delete(tls, "sni")
			}
		}
	})
	return nil
}
