package fsm_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// model is a simple and slow implementation of the state: whole copies in plain maps.
type model struct {
	tenants   map[string]bool
	fleets    map[string][]map[string]string // "tenant/fleet": contents by revision, 0 empty
	endpoints map[string]string              // "tenant/service"
	secrets   map[string]string              // "tenant/name": sealed
	streams   map[string]map[string]bool     // "tenant/proxy": "node/start/number"
	events    int
	level     uint32
	readOnly  bool
	leader    string
	term      uint64
	members   map[string]fsmpb.Member_Role
	bindings  map[string]string // "tenant/fleet", by name; those of tokens by "token/name"
	labels    map[string]string // the only one, by "tenant" or "tenant/fleet"

	index        uint64 // of the entry that is applied next
	accounts     map[string]string
	issuers      map[string]string               // "tenant/name": directory
	certificates map[string]*modelledCertificate // "tenant/name"
	restricted   map[string]string               // "tenant/name" of a secret: its only fleet
	written      map[string]uint64               // "tenant/name" of a secret: its index
	revised      map[string]uint64               // "tenant/fleet": the index of its newest revision

	probes  map[string]fsmpb.FleetSettings_Probe // "tenant/fleet"
	reverts map[string]uint64                    // "tenant/fleet": what its newest revision has reverted

	joinTokens  map[string]modelledToken // by hash
	agents      map[string]modelledAgent // by key hash
	invitations map[string]string        // ID: key hash
	proxyFleets map[string]string        // "tenant/proxy"
}

// modelledCertificate has the row's index, and the fields that commands of the test differ in.
type modelledCertificate struct {
	index                  uint64
	issuer, name, fleet    string
	order, version, detail string
}

func newModel(level uint32) *model {
	return &model{
		level:   level,
		tenants: map[string]bool{"default": true}, fleets: map[string][]map[string]string{},
		endpoints: map[string]string{}, secrets: map[string]string{}, streams: map[string]map[string]bool{}, events: 1,
		bindings: map[string]string{}, labels: map[string]string{},
		accounts: map[string]string{}, issuers: map[string]string{}, certificates: map[string]*modelledCertificate{},
		restricted: map[string]string{}, written: map[string]uint64{}, revised: map[string]uint64{},
		probes: map[string]fsmpb.FleetSettings_Probe{}, reverts: map[string]uint64{},
		joinTokens: map[string]modelledToken{}, agents: map[string]modelledAgent{},
		invitations: map[string]string{}, proxyFleets: map[string]string{},
	}
}

func (m *model) owned(tenant string) bool {
	for k := range m.fleets {
		if strings.HasPrefix(k, tenant+"/") {
			return true
		}
	}
	for k := range m.endpoints {
		if strings.HasPrefix(k, tenant+"/") {
			return true
		}
	}
	for k := range m.secrets {
		if strings.HasPrefix(k, tenant+"/") {
			return true
		}
	}
	for k := range m.issuers { // no certificate is without one
		if strings.HasPrefix(k, tenant+"/") {
			return true
		}
	}
	for k, streams := range m.streams {
		if len(streams) > 0 && strings.HasPrefix(k, tenant+"/") {
			return true
		}
	}
	return false
}

// record counts the members that have changed, and a new leader.
func (m *model) record(now *fsmpb.Membership) fsm.Code {
	if m.level < 4 || now.Term < m.term {
		return fsm.CodeInvalid
	}
	members := map[string]fsmpb.Member_Role{}
	for _, x := range now.Members {
		members[x.ServerId] = x.Role
		if m.members[x.ServerId] != x.Role {
			m.events++
		}
	}
	for id := range m.members {
		if _, stays := members[id]; !stays {
			m.events++
		}
	}
	if now.Term != m.term || now.Leader != m.leader {
		m.events++
	}
	m.leader, m.term, m.members = now.Leader, now.Term, members
	return ""
}

// bind gives one role to one subject, so that only the scope can differ.
func (m *model) bind(c *fsmpb.PutBinding) fsm.Code {
	scope := c.Grant.Tenant + "/" + c.Grant.Fleet
	switch {
	case m.level < fsm.LevelIdentity:
		return fsm.CodeInvalid
	case !m.tenants[c.Grant.Tenant]:
		return fsm.CodeTenantNotFound
	case m.bindings[c.Name] != scope:
		m.events++
	}
	m.bindings[c.Name] = scope
	return ""
}

// putToken always makes an event: the token has a new secret.
func (m *model) putToken(c *fsmpb.PutToken) fsm.Code {
	switch {
	case m.level < fsm.LevelIdentity:
		return fsm.CodeInvalid
	case !m.tenants[c.Grant.Tenant]:
		return fsm.CodeTenantNotFound
	}
	m.events++
	m.bindings["token/"+c.Name] = c.Grant.Tenant + "/" + c.Grant.Fleet
	return ""
}

func (m *model) unbind(name string, absent fsm.Code) fsm.Code {
	switch {
	case m.level < fsm.LevelIdentity:
		return fsm.CodeInvalid
	case m.bindings[name] == "":
		return absent
	}
	delete(m.bindings, name)
	m.events++
	return ""
}

func (m *model) putAccount(c *fsmpb.PutAccount) fsm.Code {
	switch {
	case !m.tenants[c.Tenant]:
		return fsm.CodeTenantNotFound
	case m.accounts[c.Tenant] == c.Thumbprint:
		return ""
	case m.accounts[c.Tenant] != c.Replaces:
		return fsm.CodeRevisionConflict
	}
	m.accounts[c.Tenant] = c.Thumbprint
	m.events++
	return ""
}

func (m *model) putIssuer(c *fsmpb.PutIssuer) fsm.Code {
	if !m.tenants[c.Tenant] {
		return fsm.CodeTenantNotFound
	}
	k := c.Tenant + "/" + c.Name
	if m.issuers[k] != c.Spec.Directory {
		m.events++
		for of, row := range m.certificates {
			if m.level >= fsm.LevelPreconditions && strings.HasPrefix(of, c.Tenant+"/") && row.issuer == c.Name {
				row.order, row.version, row.detail = "", "", ""
			}
		}
	}
	m.issuers[k] = c.Spec.Directory
	return ""
}

func (m *model) deleteIssuer(c *fsmpb.DeleteIssuer) fsm.Code {
	k := c.Tenant + "/" + c.Name
	switch {
	case !m.tenants[c.Tenant]:
		return fsm.CodeTenantNotFound
	case m.issuers[k] == "":
		return fsm.CodeIssuerNotFound
	}
	for of, row := range m.certificates {
		if strings.HasPrefix(of, c.Tenant+"/") && row.issuer == c.Name {
			return fsm.CodeInUse
		}
	}
	delete(m.issuers, k)
	m.events++
	return ""
}

func (m *model) putCertificate(c *fsmpb.PutCertificate) fsm.Code {
	switch {
	case !m.tenants[c.Tenant]:
		return fsm.CodeTenantNotFound
	case m.issuers[c.Tenant+"/"+c.Spec.Issuer] == "":
		return fsm.CodeIssuerNotFound
	}
	k := c.Tenant + "/" + c.Name
	now := &modelledCertificate{index: m.index, issuer: c.Spec.Issuer, name: c.Spec.Names[0], fleet: c.Spec.Fleets[0]}
	restricts := m.level >= fsm.LevelPreconditions && m.secrets[k] != "" && m.restricted[k] != now.fleet
	if restricts {
		m.restricted[k], m.written[k] = now.fleet, m.index
		m.events++
	}
	if old := m.certificates[k]; old != nil {
		reorder := c.Renew || old.issuer != now.issuer || old.name != now.name
		if !reorder && !restricts && old.fleet == now.fleet {
			return ""
		}
		now.version, now.detail = old.version, old.detail
		if !reorder {
			now.order = old.order
		}
	}
	m.certificates[k] = now
	m.events++
	return ""
}

func (m *model) deleteCertificate(c *fsmpb.DeleteCertificate) fsm.Code {
	k := c.Tenant + "/" + c.Name
	switch {
	case !m.tenants[c.Tenant]:
		return fsm.CodeTenantNotFound
	case m.certificates[k] == nil:
		return fsm.CodeCertificateNotFound
	}
	delete(m.certificates, k)
	m.events++
	return ""
}

func (m *model) recordCertificate(c *fsmpb.RecordCertificate) {
	row := m.certificates[c.Tenant+"/"+c.Name]
	if row == nil || row.index != c.Index {
		return
	}
	if c.Progress.Detail != "" && c.Progress.Detail != row.detail {
		m.events++
	}
	row.order, row.version, row.detail = c.Progress.Order, c.Progress.Version, c.Progress.Detail
}

// dropBindings ends those of a fleet, or for "" all of a tenant.
func (m *model) dropBindings(tenant, fleet string) {
	maps.DeleteFunc(m.bindings, func(_, scope string) bool {
		return scope == tenant+"/"+fleet || fleet == "" && strings.HasPrefix(scope, tenant+"/")
	})
}

// apply returns the code that the command should answer.
func (m *model) apply(c *fsmpb.Command) fsm.Code {
	if c.GetPutFleet().GetSettings().GetProbe() != 0 && m.level < fsm.LevelProbes {
		return fsm.CodeInvalid
	}
	switch op := c.Op.(type) {
	case *fsmpb.Command_RaiseLevel:
		if op.RaiseLevel.Level > m.level {
			m.level = op.RaiseLevel.Level
			m.events++
		}
		return ""
	case *fsmpb.Command_SetReadOnly:
		if m.level < 2 {
			return fsm.CodeInvalid
		}
		if op.SetReadOnly.ReadOnly != m.readOnly {
			m.events++
		}
		m.readOnly = op.SetReadOnly.ReadOnly
		return ""
	case *fsmpb.Command_RecordMembership:
		return m.record(op.RecordMembership.Membership)
	case *fsmpb.Command_PutBinding:
		return m.bind(op.PutBinding)
	case *fsmpb.Command_DeleteBinding:
		return m.unbind(op.DeleteBinding.Name, fsm.CodeBindingNotFound)
	case *fsmpb.Command_PutToken:
		return m.putToken(op.PutToken)
	case *fsmpb.Command_RevokeToken:
		return m.unbind("token/"+op.RevokeToken.Name, fsm.CodeTokenNotFound)
	case *fsmpb.Command_PutAccount, *fsmpb.Command_PutIssuer, *fsmpb.Command_DeleteIssuer, *fsmpb.Command_PutCertificate,
		*fsmpb.Command_DeleteCertificate, *fsmpb.Command_RecordCertificate:
		if m.level < fsm.LevelCertificates {
			return fsm.CodeInvalid
		}
		if m.readOnly {
			return fsm.CodeReadOnly
		}
	case *fsmpb.Command_PutJoinToken, *fsmpb.Command_RevokeJoinToken, *fsmpb.Command_JoinAgent, *fsmpb.Command_RemoveAgent,
		*fsmpb.Command_RecordCrash, *fsmpb.Command_RedeemInvitation, *fsmpb.Command_DrainAgent:
		return m.enrol(c)
	case *fsmpb.Command_Batch:
		return m.batch(op.Batch)
	case *fsmpb.Command_ForgetProxies, *fsmpb.Command_ReportProxies:
	default:
		if m.readOnly {
			return fsm.CodeReadOnly
		}
	}
	switch op := c.Op.(type) {
	case *fsmpb.Command_PutTenant:
		if !m.tenants[op.PutTenant.Name] || m.labels[op.PutTenant.Name] != op.PutTenant.Labels["a"] {
			m.events++
		}
		m.tenants[op.PutTenant.Name], m.labels[op.PutTenant.Name] = true, op.PutTenant.Labels["a"]
	case *fsmpb.Command_DeleteTenant:
		return m.deleteTenant(op.DeleteTenant.Name)
	case *fsmpb.Command_PutFleet:
		return m.putFleet(op.PutFleet)
	case *fsmpb.Command_DeleteFleet:
		if code := m.fleet(op.DeleteFleet.Tenant, op.DeleteFleet.Name); code != "" {
			return code
		}
		delete(m.fleets, op.DeleteFleet.Tenant+"/"+op.DeleteFleet.Name)
		delete(m.labels, op.DeleteFleet.Tenant+"/"+op.DeleteFleet.Name)
		delete(m.revised, op.DeleteFleet.Tenant+"/"+op.DeleteFleet.Name)
		m.dropBindings(op.DeleteFleet.Tenant, op.DeleteFleet.Name)
		m.dropEnrolment(op.DeleteFleet.Tenant, op.DeleteFleet.Name)
		m.events++
	case *fsmpb.Command_ChangeFleet:
		return m.change(op.ChangeFleet)
	case *fsmpb.Command_RollbackFleet:
		return m.rollback(op.RollbackFleet)
	case *fsmpb.Command_PutEndpoints:
		if !m.tenants[op.PutEndpoints.Tenant] {
			return fsm.CodeTenantNotFound
		}
		k, body := op.PutEndpoints.Tenant+"/"+op.PutEndpoints.Service, string(op.PutEndpoints.Body)
		if old, ok := m.endpoints[k]; !ok || old != body {
			m.events++
		}
		m.endpoints[k] = body
	case *fsmpb.Command_PutSecret:
		if !m.tenants[op.PutSecret.Tenant] {
			return fsm.CodeTenantNotFound
		}
		k, sealed := op.PutSecret.Tenant+"/"+op.PutSecret.Name, string(op.PutSecret.Sealed)
		if m.secrets[k] != sealed || m.restricted[k] != "" {
			m.restricted[k], m.written[k] = "", m.index
			m.events++
		}
		m.secrets[k] = sealed
	case *fsmpb.Command_DeleteSecret:
		k := op.DeleteSecret.Tenant + "/" + op.DeleteSecret.Name
		switch {
		case !m.tenants[op.DeleteSecret.Tenant]:
			return fsm.CodeTenantNotFound
		case m.secrets[k] == "":
			return fsm.CodeSecretNotFound
		}
		if row := m.certificates[k]; row != nil && m.level >= fsm.LevelPreconditions && (row.fleet == "" || row.index <= m.written[k]) {
			row.fleet = m.restricted[k]
		}
		delete(m.secrets, k)
		m.events++
	case *fsmpb.Command_PutAccount:
		return m.putAccount(op.PutAccount)
	case *fsmpb.Command_PutIssuer:
		return m.putIssuer(op.PutIssuer)
	case *fsmpb.Command_DeleteIssuer:
		return m.deleteIssuer(op.DeleteIssuer)
	case *fsmpb.Command_PutCertificate:
		return m.putCertificate(op.PutCertificate)
	case *fsmpb.Command_DeleteCertificate:
		return m.deleteCertificate(op.DeleteCertificate)
	case *fsmpb.Command_RecordCertificate:
		m.recordCertificate(op.RecordCertificate)
	case *fsmpb.Command_ForgetProxies: // all of them, whenever they changed
		m.dropAgents(func(a modelledAgent) bool { return a.ephemeral && len(m.streams[a.tenant+"/"+a.id]) == 0 })
		for k, streams := range m.streams {
			if len(streams) == 0 {
				delete(m.streams, k)
				m.events++
			}
		}
	case *fsmpb.Command_ReportProxies:
		m.report(op.ReportProxies)
	}
	return ""
}

// batch applies the commands to a copy, which replaces the model only if all of them succeed.
func (m *model) batch(b *fsmpb.Batch) fsm.Code {
	switch {
	case m.level < fsm.LevelPreconditions:
		return fsm.CodeInvalid
	case m.readOnly:
		return fsm.CodeReadOnly
	case !m.tenants[b.Tenant]:
		return fsm.CodeTenantNotFound
	}
	next := *m
	next.fleets, next.labels, next.endpoints = maps.Clone(m.fleets), maps.Clone(m.labels), maps.Clone(m.endpoints)
	next.secrets, next.restricted, next.written = maps.Clone(m.secrets), maps.Clone(m.restricted), maps.Clone(m.written)
	next.revised, next.certificates = maps.Clone(m.revised), map[string]*modelledCertificate{}
	next.probes, next.reverts = maps.Clone(m.probes), maps.Clone(m.reverts)
	for k, row := range m.certificates {
		next.certificates[k] = new(*row)
	}
	if b.EnsureFleet != "" && m.fleet(b.Tenant, b.EnsureFleet) != "" {
		next.apply(putFleet(b.Tenant, b.EnsureFleet))
	}
	for _, c := range b.Commands {
		if code := next.apply(c); code != "" {
			return code
		}
	}
	*m = next
	return ""
}

func (m *model) deleteTenant(name string) fsm.Code {
	switch {
	case !m.tenants[name]:
		return fsm.CodeTenantNotFound
	case name == "default":
		return fsm.CodeTenantProtected
	case m.owned(name):
		return fsm.CodeTenantNotEmpty
	}
	delete(m.tenants, name)
	delete(m.labels, name)
	delete(m.accounts, name)
	m.dropBindings(name, "")
	for k := range m.streams {
		if strings.HasPrefix(k, name+"/") {
			delete(m.streams, k)
		}
	}
	m.events++
	return ""
}

func (m *model) putFleet(c *fsmpb.PutFleet) fsm.Code {
	probe := c.GetSettings().GetProbe()
	if !m.tenants[c.Tenant] {
		return fsm.CodeTenantNotFound
	}
	k := c.Tenant + "/" + c.Name
	if m.fleets[k] == nil {
		m.fleets[k] = []map[string]string{{}}
		m.probes[k] = probe
		m.events++
	} else if m.labels[k] != c.Labels["a"] || probe != 0 && probe != m.probes[k] {
		m.events++
	}
	if probe != 0 {
		m.probes[k] = probe
	}
	m.labels[k] = c.Labels["a"]
	return ""
}

func (m *model) fleet(tenant, name string) fsm.Code {
	if !m.tenants[tenant] {
		return fsm.CodeTenantNotFound
	}
	if m.fleets[tenant+"/"+name] == nil {
		return fsm.CodeFleetNotFound
	}
	return ""
}

func (m *model) change(c *fsmpb.ChangeFleet) fsm.Code {
	if code := m.fleet(c.Tenant, c.Fleet); code != "" {
		return code
	}
	revisions := m.fleets[c.Tenant+"/"+c.Fleet]
	if c.ExpectRevision != nil && *c.ExpectRevision != uint64(len(revisions)-1) {
		return fsm.CodeRevisionConflict
	}
	if m.level >= fsm.LevelDocuments && c.TranslatedFrom != nil && *c.TranslatedFrom != m.revised[c.Tenant+"/"+c.Fleet] {
		return fsm.CodeTranslationStale
	}
	base := revisions[len(revisions)-1]
	next := maps.Clone(base)
	if c.Mode == fsmpb.ChangeFleet_REPLACE {
		maps.DeleteFunc(next, func(k, _ string) bool { return m.level < fsm.LevelDocuments || c.Translated || !protected(base, k) })
	}
	for _, k := range c.Delete {
		delete(next, k.TypeUrl+" "+k.Name)
	}
	for _, r := range c.Upsert {
		next[r.TypeUrl+" "+r.Name] = string(r.Body)
	}
	if m.level >= fsm.LevelDocuments && violatesOwnership(c, base, next) {
		return fsm.CodeGeneratedResource
	}
	if m.level < fsm.LevelProbes {
		return m.advance(c.Tenant+"/"+c.Fleet, next, 0)
	}
	return m.advance(c.Tenant+"/"+c.Fleet, next, c.RevertOf)
}

// anyKey reports whether the key of a resource in a revision, "type name", contains a text.
func anyKey(revision map[string]string, text string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(revision)), func(k string) bool { return strings.Contains(k, text) })
}

// protected reports whether only a translated command may change the resource with a key.
func protected(revision map[string]string, k string) bool {
	return strings.HasPrefix(k, fsm.TypeDocument) || strings.Contains(k, " gateway/") && anyKey(revision, fsm.TypeDocument)
}

func violatesOwnership(c *fsmpb.ChangeFleet, base, next map[string]string) bool {
	if c.Translated {
		first := !anyKey(base, fsm.TypeDocument) && anyKey(next, fsm.TypeDocument)
		return first && c.Mode == fsmpb.ChangeFleet_MERGE && anyKey(base, " gateway/")
	}
	keys := slices.Clone(c.Delete)
	for _, r := range c.Upsert {
		keys = append(keys, removal(r.TypeUrl, r.Name))
	}
	return slices.ContainsFunc(keys, func(x *fsmpb.ResourceKey) bool {
		k := x.TypeUrl + " " + x.Name
		return x.TypeUrl == fsm.TypeDocument || protected(base, k) && base[k] != next[k]
	})
}

func (m *model) rollback(c *fsmpb.RollbackFleet) fsm.Code {
	if code := m.fleet(c.Tenant, c.Fleet); code != "" {
		return code
	}
	revisions := m.fleets[c.Tenant+"/"+c.Fleet]
	if c.To == 0 || c.To >= uint64(len(revisions)) {
		return fsm.CodeRevisionNotFound
	}
	return m.advance(c.Tenant+"/"+c.Fleet, revisions[c.To], 0)
}

func (m *model) advance(fleet string, next map[string]string, revertOf uint64) fsm.Code {
	revisions := m.fleets[fleet]
	if !maps.Equal(revisions[len(revisions)-1], next) {
		m.fleets[fleet], m.revised[fleet] = append(revisions, next), m.index
		m.reverts[fleet] = revertOf
		m.events++
	}
	return ""
}

// report is for batches that are all new; the test makes no others.
func (m *model) report(c *fsmpb.ReportProxies) {
	for _, r := range c.Reports {
		k, s := r.Tenant+"/"+r.Id, fmt.Sprintf("%s/%d/%d", c.Node, c.NodeStart, r.Stream)
		switch r.Report.(type) {
		case *fsmpb.ProxyReport_Connected_:
			if m.level >= fsm.LevelBudget && !m.tenants[r.Tenant] {
				continue
			}
			fleet := r.GetConnected().Fleet
			agent, enrolled := m.agents[m.keyOf(r.Tenant, r.Id)]
			if m.level >= fsm.LevelAccess && (len(m.streams[k]) > 0 && m.proxyFleets[k] != fleet || enrolled && agent.fleet != fleet) {
				continue
			}
			if m.streams[k] == nil {
				m.streams[k] = map[string]bool{}
			}
			if !m.streams[k][s] {
				m.proxyFleets[k] = fleet
				m.events++
			}
			m.streams[k][s] = true
		case *fsmpb.ProxyReport_Disconnected_:
			if m.streams[k][s] {
				m.events++
			}
			delete(m.streams[k], s)
		}
	}
}

// same fails unless the state is equal to the model.
func (m *model) same(t *rapid.T, s *fsm.State) {
	var tenants []string
	fleets, endpoints, secrets, proxies := 0, 0, 0, 0
	for row := range s.Tenants("") {
		tenants = append(tenants, row.Name)
		if row.Labels["a"] != m.labels[row.Name] {
			t.Fatalf("labels of %v", row)
		}
	}
	if want := slices.Sorted(maps.Keys(m.tenants)); !slices.Equal(tenants, want) {
		t.Fatalf("tenants %v, want %v", tenants, want)
	}
	for _, tenant := range tenants {
		for f := range s.Fleets(tenant, "") {
			fleets++
			m.sameFleet(t, s, f)
			if f.Labels["a"] != m.labels[tenant+"/"+f.Name] {
				t.Fatalf("labels of %v", f)
			}
		}
		for e := range s.EndpointsOf(tenant, "") {
			endpoints++
			if m.endpoints[tenant+"/"+e.Service] != string(e.Body) {
				t.Fatalf("endpoints %v", e)
			}
		}
		for x := range s.SecretsOf(tenant, "") {
			secrets++
			if m.secrets[tenant+"/"+x.Name] != string(x.Sealed) {
				t.Fatalf("secret %v", x)
			}
		}
	}
	for p := range s.AllProxies() {
		proxies++
		if len(p.Streams) != len(m.streams[p.Tenant+"/"+p.Id]) {
			t.Fatalf("proxy %v", p)
		}
	}
	got, want := [4]int{fleets, endpoints, secrets, proxies}, [4]int{len(m.fleets), len(m.endpoints), len(m.secrets), len(m.streams)}
	if got != want {
		t.Fatalf("fleets, endpoints, secrets, proxies: %v, want %v", got, want)
	}
	if s.FeatureLevel() != m.level {
		t.Fatalf("level %d, want %d", s.FeatureLevel(), m.level)
	}
	if (s.ReadOnly() != nil) != m.readOnly {
		t.Fatalf("read-only %v, want %v", s.ReadOnly(), m.readOnly)
	}
	if got := s.Membership(); got.GetLeader() != m.leader || got.GetTerm() != m.term || len(got.GetMembers()) != len(m.members) {
		t.Fatalf("membership %v, want %v under %s in term %d", got, m.members, m.leader, m.term)
	}
	bindings := map[string]string{}
	for b := range s.Access().Bindings("") {
		bindings[b.Name] = b.Grant.Tenant + "/" + b.Grant.Fleet
	}
	for k := range s.Access().Tokens("") {
		bindings["token/"+k.Name] = k.Grant.Tenant + "/" + k.Grant.Fleet
	}
	if !maps.Equal(bindings, m.bindings) {
		t.Fatalf("bindings %v, want %v", bindings, m.bindings)
	}
	m.sameCertificates(t, s)
	m.sameEnrolment(t, s)
	if s.Seq() != uint64(m.events) {
		t.Fatalf("%d events, want %d", s.Seq(), m.events)
	}
}

func (m *model) sameCertificates(t *rapid.T, s *fsm.State) {
	accounts, issuers, certificates := map[string]string{}, map[string]string{}, 0
	for _, tenant := range []string{"default", "acme"} {
		if a, ok := s.Account(tenant); ok {
			accounts[tenant] = a.Thumbprint
		}
		for i := range s.Issuers(tenant, "") {
			issuers[tenant+"/"+i.Name] = i.Spec.Directory
		}
		for c := range s.Certificates(tenant, "") {
			certificates++
			got := modelledCertificate{
				index: c.Index, issuer: c.Spec.Issuer, name: c.Spec.Names[0], fleet: strings.Join(c.Spec.Fleets, ","),
				order: c.Progress.GetOrder(), version: c.Progress.GetVersion(), detail: c.Progress.GetDetail(),
			}
			if want := m.certificates[tenant+"/"+c.Name]; want == nil || got != *want {
				t.Fatalf("certificate %q of %q is %+v, want %+v", c.Name, tenant, got, want)
			}
		}
	}
	if !maps.Equal(accounts, m.accounts) || !maps.Equal(issuers, m.issuers) || certificates != len(m.certificates) {
		t.Fatalf("accounts %v, want %v; issuers %v, want %v; %d certificates, want %d",
			accounts, m.accounts, issuers, m.issuers, certificates, len(m.certificates))
	}
}

func (m *model) sameFleet(t *rapid.T, s *fsm.State, f *fsmpb.Fleet) {
	revisions := m.fleets[f.Tenant+"/"+f.Name]
	if f.Revision != uint64(len(revisions)-1) {
		t.Fatalf("fleet at %d, want %d", f.Revision, len(revisions)-1)
	}
	if want := m.probes[f.Tenant+"/"+f.Name]; f.GetSettings().GetProbe() != want {
		t.Fatalf("settings %v, want the probe mode %v", f.Settings, want)
	}
	for r := range s.Revisions(f.Tenant, f.Name, 0) {
		if want := m.reverts[f.Tenant+"/"+f.Name]; r.Info.Revision == f.Revision && r.Info.RevertOf != want {
			t.Fatalf("revision %v, want a revert of %d", r.Info, want)
		}
		got := map[string]string{}
		for _, url := range r.Types() {
			for res := range r.Resources(url) {
				got[url+" "+res.Name] = string(res.Body)
			}
		}
		if want := revisions[r.Info.Revision]; !maps.Equal(got, want) {
			t.Fatalf("revision %d is %v, want %v", r.Info.Revision, got, want)
		}
	}
}

// drawCommand uses few names, so that commands concern the same rows.
func drawCommand(t *rapid.T, batch uint64) *fsmpb.Command {
	pick := func(label string, of ...string) string { return rapid.SampledFrom(of).Draw(t, label) }
	tenant := pick("tenant", "default", "acme")
	fleet := pick("fleet", "a", "ab")
	switch pick("verb", "tenant", "drop tenant", "fleet", "drop fleet", "change", "change", "change", "rollback", "endpoints", "secret", "report", "forget", "read-only", "level", "members", "binding", "token",
		"account", "issuer", "certificate", "certificate", "record", "batch", "batch", "enrolment", "enrolment") {
	case "enrolment":
		return drawEnrolment(t, tenant, fleet)
	case "tenant":
		c := putTenant(tenant)
		c.GetPutTenant().Labels = drawLabels(t)
		return c
	case "drop tenant":
		return deleteTenant(tenant)
	case "fleet":
		c := putFleet(tenant, fleet)
		c.GetPutFleet().Labels = drawLabels(t)
		if rapid.IntRange(0, 3).Draw(t, "sets the probe mode") == 0 {
			c.GetPutFleet().Settings = &fsmpb.FleetSettings{Probe: fsmpb.FleetSettings_Probe(rapid.IntRange(1, 3).Draw(t, "probe"))}
		}
		return c
	case "drop fleet":
		return deleteFleet(tenant, fleet, true)
	case "rollback":
		c := rollback(fleet, rapid.Uint64Range(0, 5).Draw(t, "to"))
		c.GetRollbackFleet().Tenant, c.GetRollbackFleet().Force = tenant, true
		return c
	case "endpoints":
		return drawEndpoints(t, tenant)
	case "secret":
		return drawSecret(t, tenant)
	case "batch":
		return drawBatch(t, tenant, fleet)
	case "binding":
		name := pick("binding", "a", "b")
		if rapid.Bool().Draw(t, "drop") {
			return deleteBinding(name)
		}
		return putBinding(name, "cy", fsmpb.Grant_VIEWER, tenant, pick("of", "", fleet))
	case "token":
		c := putToken(pick("token", "a", "b"), 0, tenant)
		c.GetPutToken().Grant.Fleet = pick("of", "", fleet)
		if rapid.Bool().Draw(t, "drop") {
			c = revokeToken(c.GetPutToken().Name)
		}
		return c
	case "account":
		return putAccount(tenant, pick("thumbprint", "t1", "t2"), pick("replaces", "", "t1", "t2"))
	case "issuer":
		if rapid.IntRange(0, 3).Draw(t, "drop") == 0 {
			return deleteIssuer(tenant, pick("issuer", "a", "ab"))
		}
		return putIssuer(tenant, pick("issuer", "a", "ab"), pick("directory", "1", "2"))
	case "certificate":
		if rapid.IntRange(0, 3).Draw(t, "drop") == 0 {
			return deleteCertificate(tenant, pick("certificate", "a", "ab"))
		}
		c := putCertificate(tenant, pick("certificate", "a", "ab"), pick("issuer", "a", "ab"), pick("name", "a.example", "b.example"))
		c.GetPutCertificate().Spec.Fleets = []string{fleet}
		c.GetPutCertificate().Renew = rapid.IntRange(0, 3).Draw(t, "renew") == 0
		return c
	case "record":
		return recordCertificate(tenant, pick("certificate", "a", "ab"), 0, &fsmpb.CertificateProgress{
			Order: pick("order", "", "o1"), Version: pick("version", "", "v1"), Detail: pick("detail", "", "d1", "d2"),
		})
	case "forget":
		return forget(1<<62, 1000)
	case "members":
		members := []*fsmpb.Member{voter("n1")}
		for _, node := range []string{"n2", "n3"} {
			switch rapid.IntRange(0, 2).Draw(t, node) {
			case 1:
				members = append(members, voter(node))
			case 2:
				members = append(members, nonvoter(node))
			}
		}
		return membership(pick("leader", "n1", "n2"), rapid.Uint64Range(1, 9).Draw(t, "term"), members...)
	case "level":
		return raiseLevel(rapid.Uint32Range(0, fsm.SupportedLevel).Draw(t, "level"))
	case "read-only": // more often off than on
		return readOnly(rapid.IntRange(0, 2).Draw(t, "on") == 0, "why")
	case "report":
		stream := rapid.Uint64Range(0, 3).Draw(t, "stream")
		r := disconnected(tenant, pick("proxy", "p", "q"), stream)
		if rapid.Bool().Draw(t, "connects") {
			r = connected(tenant, pick("proxy", "p", "q"), stream, fleet)
		}
		return report(pick("node", "n1", "n2"), 1, batch, r)
	}
	return drawChange(t, tenant, fleet)
}

func drawEndpoints(t *rapid.T, tenant string) *fsmpb.Command {
	c := putEndpoints(rapid.SampledFrom([]string{"web", "api"}).Draw(t, "service"), rapid.SampledFrom([]string{"1", "2"}).Draw(t, "body"))
	c.GetPutEndpoints().Tenant = tenant
	return c
}

func drawSecret(t *rapid.T, tenant string) *fsmpb.Command {
	name := rapid.SampledFrom([]string{"a", "ab"}).Draw(t, "secret")
	if rapid.Bool().Draw(t, "drop") {
		c := deleteSecret(name)
		c.GetDeleteSecret().Tenant = tenant
		return c
	}
	c := putSecret(name, rapid.SampledFrom([]string{"1", "2"}).Draw(t, "content"))
	c.GetPutSecret().Tenant = tenant
	return c
}

func drawBatch(t *rapid.T, tenant, fleet string) *fsmpb.Command {
	b := &fsmpb.Batch{Tenant: tenant, EnsureFleet: rapid.SampledFrom([]string{"", fleet}).Draw(t, "ensure")}
	parts := []*fsmpb.Command{drawSecret(t, tenant), drawEndpoints(t, tenant), drawChange(t, tenant, fleet)}
	b.Commands = rapid.Permutation(parts).Draw(t, "order")[:rapid.IntRange(0, len(parts)).Draw(t, "parts")]
	return &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: b}}
}

func drawLabels(t *rapid.T) map[string]string {
	if text := rapid.SampledFrom([]string{"", "1", "22"}).Draw(t, "label"); text != "" {
		return map[string]string{"a": text}
	}
	return nil
}

func drawChange(t *rapid.T, tenant, fleet string) *fsmpb.Command {
	keys := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "ab", "gateway/b", "gateway/c"}), 0, 4, rapid.ID).Draw(t, "names")
	c := &fsmpb.ChangeFleet{Tenant: tenant, Fleet: fleet, Force: true, Translated: rapid.Bool().Draw(t, "translated")}
	for _, name := range keys {
		url := rapid.SampledFrom([]string{fsm.TypeCluster, fsm.TypeListener}).Draw(t, "type")
		if name == "ab" && (c.Translated || rapid.IntRange(0, 3).Draw(t, "document") == 0) {
			url = fsm.TypeDocument
		}
		if rapid.Bool().Draw(t, "delete") {
			c.Delete = append(c.Delete, removal(url, name))
		} else {
			c.Upsert = append(c.Upsert, resource(url, name, rapid.SampledFrom([]string{"1", "2"}).Draw(t, "body")))
		}
	}
	c.Mode = fsmpb.ChangeFleet_Mode(rapid.IntRange(0, 1).Draw(t, "mode"))
	c.RevertOf = rapid.Uint64Range(0, 1).Draw(t, "revert of")
	if rapid.IntRange(0, 3).Draw(t, "expects") == 0 {
		c.ExpectRevision = proto.Uint64(rapid.Uint64Range(0, 4).Draw(t, "expect"))
	}
	if rapid.IntRange(0, 3).Draw(t, "has a base") == 0 {
		c.TranslatedFrom = proto.Uint64(rapid.Uint64Range(0, 4).Draw(t, "base"))
	}
	return &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: c}}
}

func TestStateAgreesWithModel(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		level := rapid.Uint32Range(fsm.BaseLevel, fsm.SupportedLevel).Draw(t, "founded at")
		want := newModel(level)
		s, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: []*fsmpb.Command{clusterAt(level, "c", "e")}})
		index, batch := uint64(1), uint64(0)
		for range rapid.IntRange(1, 40).Draw(t, "entries") {
			entry := &fsmpb.Entry{Stamp: int64(index)}
			want.index = index + 1
			var codes []fsm.Code
			for range rapid.IntRange(1, 3).Draw(t, "commands") {
				batch++
				c := drawCommand(t, batch)
				if r := c.GetRecordCertificate(); r != nil && rapid.IntRange(0, 3).Draw(t, "late") > 0 {
					if row := want.certificates[r.Tenant+"/"+r.Name]; row != nil {
						r.Index = row.index
					}
				}
				entry.Commands = append(entry.Commands, c)
				codes = append(codes, want.apply(c))
			}
			old, oldBytes := s, snapshot(t, s)
			index++
			next, results, _ := s.Apply(index, entry)
			for i, r := range results {
				if fsm.Code(r.Code) != codes[i] {
					t.Fatalf("%v: got %q, want %q", entry.Commands[i], r.Code, codes[i])
				}
			}
			s = next
			want.same(t, s)
			wantCounted(t, s)
			if !bytes.Equal(snapshot(t, old), oldBytes) {
				t.Fatal("Apply changed the state that it started from")
			}
		}
		restored, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, s)))
		if err != nil {
			t.Fatal(err)
		}
		want.same(t, restored)
	})
}

// Few of the sequences above write to one fleet often enough to mix raw and generated resources.
func TestOwnershipAgreesWithModel(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		level := rapid.Uint32Range(fsm.LevelDocuments-1, fsm.LevelDocuments).Draw(rt, "level")
		m, want := founded(t, level), newModel(level)
		for range 40 {
			c := drawChange(rt, "default", "edge")
			if change := c.GetChangeFleet(); change.TranslatedFrom != nil && rapid.Bool().Draw(rt, "fresh") {
				change.TranslatedFrom = proto.Uint64(want.revised["default/edge"])
			}
			if c = batch(c); rapid.IntRange(0, 9).Draw(rt, "rolls back") == 0 {
				c = rollback("edge", rapid.Uint64Range(1, 9).Draw(rt, "to"))
				c.GetRollbackFleet().Force = true
			}
			want.index = m.state.Index() + 1
			if got, code := m.do(c), want.apply(c); fsm.Code(got.Code) != code {
				rt.Fatalf("%v: got %q, want %q", c, got.Code, code)
			}
		}
		want.same(rt, m.reread(m.state))
	})
}
