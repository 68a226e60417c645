package site

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Locate returns an error of the member's plan, with its path in the set.
func (m *Member) Locate(err error) wire.FieldError {
	e := fieldError(err)
	e.Path = m.Path(e.Path)
	return e
}

// Path returns the path in the set for a field of the member's patch.
func (m *Member) Path(field string) string {
	switch {
	case field == "accept_terms" || field == "email":
		return field
	case m.Entry == nil:
		return PathPrune
	}
	return EntryPath(m.Index, field)
}

// noteDefaultPorts points out a move to a default port, which a firewall may not restrict like the old one.
func (m *Member) noteDefaultPorts(plan *Plan) {
	if m.previous == nil || m.Patch == nil {
		return
	}
	const moves = "the site moves from port %d to the default port %d, because it lists no port"
	if m.Entry.HTTPPort == 0 && m.Patch.HTTPPort != 0 {
		plan.notice("", moves, m.previous.HTTPPort, m.Patch.HTTPPort)
	}
	if m.Entry.HTTPSPort == 0 && m.Patch.HTTPSPort != 0 && m.previous.HTTPSPort != 0 {
		plan.notice("", moves, m.previous.HTTPSPort, m.Patch.HTTPSPort)
	}
}

// Objects returns the documents for a change set.
func (p *SetPlan) Objects() []json.RawMessage { return objectsOf(p.Documents) }

// CheckTakeover is like [Plan.CheckTakeover].
func (p *SetPlan) CheckTakeover(findings []wire.FieldError) []wire.FieldError {
	taken := slices.DeleteFunc(slices.Clone(findings), func(e wire.FieldError) bool { return e.Code != wire.CodeHostnameTaken })
	if len(taken) == 0 || len(p.Members) == 0 || !p.Members[0].Plan.MayTakeOver() {
		return nil
	}
	for i, e := range taken {
		taken[i] = wire.FieldError{Code: wire.CodeHostInUse, Path: "sites", Detail: e.Detail}
		if d, _, found := documentAt(p.Documents, e.Path); found && p.writers[d.ID] != nil {
			taken[i].Path = p.writers[d.ID].Path(PathHost)
		}
	}
	return taken
}

// LocateErrors is like [Plan.LocateErrors]. p may be nil.
func (p *SetPlan) LocateErrors(errs []wire.FieldError) []wire.FieldError {
	if p == nil {
		return errs
	}
	return locate(errs, p.Documents, func(id, path string) string {
		m := p.writers[id]
		if m == nil || m.Patch == nil {
			return ""
		}
		if field := m.Plan.field(id, path); field != "" {
			return m.Path(field)
		}
		return ""
	})
}

// Describe completes the results of the members and of the change set, after the plan has been applied or
// previewed.
func (p *SetPlan) Describe(change *wire.Changed) {
	change.Warnings, change.Notices = locate(change.Warnings, p.Documents, nil), locate(change.Notices, p.Documents, nil)
	for _, m := range p.Members {
		r := &m.Result
		r.Previous = m.previous
		r.Spec = Read(m.Host, p.documents.lookup, m.Managed || m.Plan.tls != nil && m.Plan.tls.Mode == wire.TLSAuto)
		r.URL = URL(m.Host, p.documents.lookup)
		r.Notices = append(r.Notices, m.Plan.notices...)
		for _, w := range m.Plan.warnings {
			change.Warnings = append(change.Warnings, wire.FieldError{Code: w.Code, Path: m.Path(w.Path), Detail: m.Host + ": " + w.Detail})
		}
	}
}

// sharedSettings returns the settings of the site's Gateway.
func (s site) sharedSettings() wire.SiteSpec {
	spec := Read(s.host, s.Lookup, false)
	return wire.SiteSpec{Bind: spec.Bind, AccessLog: spec.AccessLog, TrustedProxies: spec.TrustedProxies}
}

// SameSettings reports whether a site, which may be nil, has the same settings of its own as before.
func SameSettings(was, is *wire.SiteSpec) bool {
	if was == nil || is == nil {
		return was == is
	}
	return sameSpec(withoutShared(*was), withoutShared(*is))
}

func sameSpec(a, b wire.SiteSpec) bool {
	return reflect.DeepEqual(valuesOf(&wire.SitePatch{SiteSpec: a}), valuesOf(&wire.SitePatch{SiteSpec: b}))
}

func withoutShared(spec wire.SiteSpec) wire.SiteSpec {
	spec.Bind, spec.AccessLog, spec.TrustedProxies = "", nil, nil
	return spec
}

// Hostnames returns the names under which the member's site was served.
func (m *Member) Hostnames() []string {
	if m.previous == nil {
		return nil
	}
	return append([]string{m.Host}, m.previous.Alias...)
}

// ListedHostnames returns the hostname and the aliases that the member's entry serves.
func (m *Member) ListedHostnames() []string {
	if m.Entry == nil || m.Entry.Delete {
		return nil
	}
	return append([]string{m.Host}, m.Entry.Alias...)
}

// NamesMove reports whether the entry of an existing site names another Gateway or port.
func (m *Member) NamesMove() bool {
	if m.previous == nil || m.Patch == nil {
		return false
	}
	differs := func(listed, old uint16) bool { return listed != 0 && listed != old }
	changesPort := differs(m.Entry.HTTPPort, m.previous.HTTPPort) || differs(m.Entry.HTTPSPort, m.previous.HTTPSPort)
	changesGateway := m.Entry.Gateway != "" && m.Plan.before.listenerSet().gateway() != m.Plan.gateway
	return changesPort || changesGateway
}

// NamedRemovals returns a patch that resets the fields which the member's entry names in without, or nil if
// the entry deletes the site. Unlike an omitted key, these show that the user means to remove something.
func (m *Member) NamedRemovals() *wire.SitePatch {
	named := &wire.SitePatch{}
	switch {
	case m.Entry == nil:
		return named
	case m.Entry.Delete:
		return nil
	}
	named.Public = m.Patch.Public
	named.OIDCAllow = m.Patch.OIDCAllow
	for _, text := range m.Entry.Without {
		name, _, _ := strings.Cut(text, "=")
		for _, f := range Fields() {
			if f.Without == name {
				named.Reset = append(named.Reset, f.Name)
			}
		}
	}
	return named
}
