package site

import (
	"fmt"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
)

// Export returns the set that changes nothing in a fleet, and warnings about whatever it cannot express.
// state must have an issuer only if the set needs to name it. A limited set has no shared settings, which
// it could not change.
func Export(fleet string, ids iter.Seq[string], documents Lookup, only Only, state func(host string) State) (wire.SiteSet, []wire.FieldError) {
	e := &exporter{set: wire.SiteSet{Only: only, Sites: []wire.SiteEntry{}}}
	var specs []*wire.SiteSpec
	for _, host := range only.hosts(ids, documents) {
		s := readOnlySite(host, documents)
		known := state(host)
		spec := s.read(known.Managed)
		spec.BasicAuthUser = known.Users
		if IsAutomatic(spec) {
			spec.TLS.Issuer = known.Issuer
		}
		if err := only.checkStoredAliases(fleet, host, spec); err != nil {
			e.warn(EntryPath(len(e.set.Sites), "alias"), "the file cannot be applied yet, because %v", err)
		}
		e.warnOfEdits(s, spec, fleet)
		e.set.Sites = append(e.set.Sites, wire.SiteEntry{Host: host, SiteSpec: s.withoutDefaults(*spec)})
		specs = append(specs, spec)
	}
	if only == nil {
		e.addShared(specs)
	}
	return e.set, e.warnings
}

type exporter struct {
	set      wire.SiteSet
	warnings []wire.FieldError
}

func (e *exporter) warn(path, format string, args ...any) {
	e.warnings = append(e.warnings, wire.FieldError{Path: path, Detail: fmt.Sprintf(format, args...)})
}

// withoutDefaults returns the settings that the site's entry needs.
func (s site) withoutDefaults(spec wire.SiteSpec) wire.SiteSpec {
	spec = withoutShared(spec)
	spec.Maintenance = ""
	if spec.HTTPPort == defaultHTTPPort || s.isPort() {
		spec.HTTPPort = 0
	}
	if spec.HTTPSPort == defaultHTTPSPort {
		spec.HTTPSPort = 0
	}
	if IsAutomatic(&spec) && spec.TLS.Issuer == "" || s.isPort() {
		spec.TLS = nil
	}
	return spec
}

// addShared adds the top-level settings on which all Gateways agree. An omitted one keeps its values.
func (e *exporter) addShared(specs []*wire.SiteSpec) {
	if len(specs) == 0 {
		return
	}
	first := specs[0]
	agree := func(field string, same func(*wire.SiteSpec) bool) bool {
		differ := slices.ContainsFunc(specs, func(spec *wire.SiteSpec) bool { return !same(spec) })
		if differ {
			e.warn(field, "%s is omitted, because it differs between the sites' Gateways; they keep their values", FlagFor(field))
		}
		return !differ
	}
	if agree("bind", func(spec *wire.SiteSpec) bool { return spec.Bind == first.Bind }) {
		e.set.Bind = first.Bind
	}
	if agree("access_log", func(spec *wire.SiteSpec) bool { return slices.Equal(spec.AccessLog, first.AccessLog) }) {
		e.set.AccessLog = first.AccessLog
	}
	if agree("trusted_proxies", func(spec *wire.SiteSpec) bool { return slices.Equal(spec.TrustedProxies, first.TrustedProxies) }) {
		e.set.TrustedProxies = first.TrustedProxies
	}
}

// warnOfEdits names the fields of the next entry that an edit to the site's documents has made ambiguous.
func (e *exporter) warnOfEdits(s site, spec *wire.SiteSpec, fleet string) {
	ambiguous := func(field, why string) {
		e.warn(EntryPath(len(e.set.Sites), field), "%s: the export cannot express %s, because %s; applying it keeps the edit, "+
			"but another fleet would not get it", s.host, FlagFor(field), why)
	}
	if !hasBackend(spec) {
		ambiguous("targets", "the site's main rule has no single backend")
	}
	if spec.TLS == nil {
		ambiguous("tls", "the site has several certificates, or its HTTPS listener has been replaced")
	}
	if spec.HTTPPort == 0 {
		ambiguous("http_port", "the site has no listener named http")
	}
	for _, r := range s.rules() {
		if isPathRule(r.Name) && len(r.BackendRefs) > 1 {
			ambiguous("path", "the rule for "+r.prefix()+" has several backends")
		}
	}
	policy := s.optionSpec(security)
	if policy["basicAuth"] != nil && (spec.BasicAuthUser == nil || UsersSecret(s.host, fleet, s.Lookup) == "") {
		ambiguous("basic_auth", "the site's users are not in its own secret")
	}
	if policy["extAuth"] != nil && spec.AuthURL+spec.ForwardAuth == "" {
		ambiguous("auth_url", "the site's checks go to a backend that expose did not create")
	}
}
