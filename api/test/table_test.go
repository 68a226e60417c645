package api_test

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/openapi"
	"github.com/org/envoy-control-plane/api/wire"
)

func document(t *testing.T) *openapi3.T {
	t.Helper()
	check, err := readDocument()
	if err != nil {
		t.Fatal(err)
	}
	return check.Document()
}

// TestTableAndDocumentAgree: neither has a route, a query parameter or an
// open door that the other lacks.
func TestTableAndDocumentAgree(t *testing.T) {
	t.Parallel()
	var table, doc []string
	for _, r := range routeTable() {
		query := slices.Sorted(slices.Values(r.Query))
		table = append(table, row(r.Method, r.Pattern, r.Operation, query, r.Scope == rest.ScopeOpen))
	}
	for path, item := range document(t).Paths.Map() {
		for method, op := range item.Operations() {
			var query []string
			for _, p := range append(item.Parameters, op.Parameters...) {
				if p.Value.In == openapi3.ParameterInQuery {
					query = append(query, p.Value.Name)
				}
			}
			slices.Sort(query)
			doc = append(doc, row(method, path, op.OperationID, query, op.Security != nil && len(*op.Security) == 0))
		}
	}
	slices.Sort(table)
	slices.Sort(doc)
	if !slices.Equal(table, doc) {
		t.Errorf("table:\n%s\n\ndocument:\n%s", strings.Join(table, "\n"), strings.Join(doc, "\n"))
	}
}

func row(method, path, operation string, query []string, open bool) string {
	return strings.Join([]string{method, path, operation, strings.Join(query, "+"), strconv.FormatBool(open)}, " ")
}

// shapes are the wire types and the schemas that describe them.
func shapes() map[string]any {
	return map[string]any{
		"Problem": wire.Problem{}, "FieldError": wire.FieldError{}, "Health": wire.Health{}, "Ready": wire.Ready{},
		"Part": wire.Part{}, "Version": wire.Version{}, "Tenant": wire.Tenant{}, "TenantList": wire.List[wire.Tenant]{},
		"TenantPut": wire.TenantPut{}, "TenantWritten": wire.TenantWritten{}, "Fleet": wire.Fleet{},
		"FleetList": wire.List[wire.Fleet]{}, "FleetSettings": wire.FleetSettings{}, "FleetPut": wire.FleetPut{},
		"FleetWritten": wire.FleetWritten{}, "Deleted": wire.Deleted{}, "ChangeSet": wire.ChangeSet{},
		"Bundle": wire.Bundle{}, "Applied": wire.Applied{},
		"SiteSpec": wire.SiteSpec{}, "SiteTLS": wire.SiteTLS{}, "SitePatch": wire.SitePatch{}, "SiteChanged": wire.SiteChanged{},
		"SiteProbe": wire.SiteProbe{}, "ProbeResult": wire.ProbeResult{},
		"SiteChangeOptions": wire.SiteChangeOptions{}, "SiteSet": wire.SiteSet{}, "SiteEntry": wire.SiteEntry{}, "SiteExport": wire.SiteExport{},
		"SitesChanged": wire.SitesChanged{}, "SiteOutcome": wire.SiteOutcome{}, "GatewayChange": wire.GatewayChange{},
		"ResourceKey": wire.ResourceKey{}, "Rollback": wire.Rollback{}, "Revert": wire.Revert{}, "Changed": wire.Changed{},
		"OwnStrategy": wire.Strategy{}, "StrategyStep": wire.StrategyStep{}, "Rollout": wire.Rollout{}, "RolloutList": wire.List[wire.Rollout]{},
		"RolloutStep": wire.RolloutStep{}, "Gate": wire.Gate{}, "SiteCheck": wire.SiteCheck{}, "SiteFinding": wire.SiteFinding{}, "Promotion": wire.Promotion{},
		"Affected": wire.Affected{}, "Impact": wire.Impact{}, "Change": wire.Change{}, "Revision": wire.Revision{},
		"RevisionList": wire.List[wire.Revision]{}, "Diff": wire.Diff{}, "Resource": wire.Resource{},
		"ResourceList": wire.List[wire.Resource]{}, "DocumentList": wire.List[json.RawMessage]{}, "Endpoints": wire.Endpoints{},
		"EndpointsList": wire.List[wire.Endpoints]{}, "EndpointsWritten": wire.EndpointsWritten{},
		"Grant": wire.Grant{}, "Whoami": wire.Whoami{}, "Binding": wire.Binding{}, "BindingList": wire.List[wire.Binding]{}, "BindingPut": wire.BindingPut{},
		"Login": wire.Login{}, "LoginStart": wire.LoginStart{}, "LoginStarted": wire.LoginStarted{}, "LoginGrant": wire.LoginGrant{},
		"LoginTokens": wire.LoginTokens{}, "Logout": wire.Logout{}, "LoggedOut": wire.LoggedOut{},
		"AccessWritten": wire.AccessWritten{}, "Token": wire.Token{}, "TokenList": wire.List[wire.Token]{}, "TokenPut": wire.TokenPut{}, "TokenMade": wire.TokenMade{},
		"Revocation": wire.Revocation{}, "RevocationList": wire.List[wire.Revocation]{}, "RevocationPut": wire.RevocationPut{},
		"Audit": wire.Audit{}, "AuditEntry": wire.AuditEntry{}, "AuditGrant": wire.AuditGrant{},
		"PastEndpoints": wire.PastEndpoints{}, "PastEndpointsList": wire.List[wire.PastEndpoints]{}, "RollbackLive": wire.RollbackLive{}, "Use": wire.Use{},
		"PastSecret": wire.PastSecret{}, "PastSecretList": wire.List[wire.PastSecret]{},
		"Secret": wire.Secret{}, "SecretList": wire.List[wire.Secret]{}, "SecretWritten": wire.SecretWritten{},
		"Certificate": wire.Certificate{},
		"Issuer":      wire.Issuer{}, "IssuerList": wire.List[wire.Issuer]{}, "IssuerPut": wire.IssuerPut{}, "IssuerWritten": wire.IssuerWritten{},
		"EndpointsPart": wire.EndpointsPart{}, "SourceServer": wire.SourceServer{}, "SourceKubernetes": wire.SourceKubernetes{}, "SourceDNS": wire.SourceDNS{},
		"SourceHTTP": wire.SourceHTTP{}, "SourceService": wire.SourceService{}, "SourcePut": wire.SourcePut{}, "Source": wire.Source{}, "SourceList": wire.List[wire.Source]{},
		"SourceStatus": wire.SourceStatus{}, "SourceServiceStatus": wire.SourceServiceStatus{}, "SourceWritten": wire.SourceWritten{}, "SourceFound": wire.SourceFound{},
		"LocalCA": wire.LocalCA{}, "LocalCAPut": wire.LocalCAPut{}, "DNSCloudflare": wire.DNSCloudflare{},
		"ExternalAccount": wire.ExternalAccount{}, "DNSProof": wire.DNSProof{}, "DNSUpdates": wire.DNSUpdates{}, "DNSWebhook": wire.DNSWebhook{},
		"KeyRotation": wire.KeyRotation{}, "KeyRotated": wire.KeyRotated{}, "RouteRevision": wire.RouteRevision{},
		"ManagedCertificate": wire.ManagedCertificate{}, "ManagedCertificateList": wire.List[wire.ManagedCertificate]{}, "ManagedCertificatePut": wire.ManagedCertificatePut{},
		"ManagedCertificateWritten": wire.ManagedCertificateWritten{}, "CertificateStatus": wire.CertificateStatus{},
		"ProxyRestart": wire.ProxyRestart{}, "RestartRole": wire.RestartRole{},
		"Proxy": wire.Proxy{}, "ProxyProblem": wire.ProxyProblem{}, "Expiry": wire.Expiry{}, "ExpiryList": partialList[wire.Expiry]{}, "ProxyList": partialList[wire.Proxy]{}, "Locality": wire.Locality{},
		"ProxyGroup": wire.ProxyGroup{}, "ProxyGroupList": partialList[wire.ProxyGroup]{},
		"Status": wire.Status{}, "StatusProblem": wire.StatusProblem{}, "StatusChecked": wire.StatusChecked{},
		"Stream": wire.Stream{}, "TypeStatus": wire.TypeStatus{}, "Rejected": wire.Rejected{},
		"FleetStatus": wire.FleetStatus{}, "Undone": wire.Undone{}, "ProxyCounts": wire.ProxyCounts{}, "Rejection": wire.Rejection{},
		"RejectionGroup": wire.RejectionGroup{}, "RejectionGroupList": wire.List[wire.RejectionGroup]{}, "FleetChange": wire.FleetChange{}, "PendingProxy": wire.PendingProxy{}, "MissingNode": wire.MissingNode{}, "History": wire.History{},
		"Event": wire.Event{}, "EventPosition": wire.EventPosition{}, "Cluster": wire.Cluster{}, "Node": wire.Node{}, "ArchiveStatus": wire.ArchiveStatus{},
		"Archive": wire.Archive{}, "ArchiveOutbox": wire.ArchiveOutbox{}, "ArchiveMonth": wire.ArchiveMonth{},
		"ArchiveDatabase": wire.ArchiveDatabase{}, "ArchiveTable": wire.ArchiveTable{}, "ArchivePartition": wire.ArchivePartition{},
		"BackupStatus": wire.BackupStatus{}, "StoredBackup": wire.StoredBackup{},
		"LeaderTransfer": wire.LeaderTransfer{}, "LeaderTransferred": wire.LeaderTransferred{},
		"ReadOnly": wire.ReadOnly{}, "Finalized": wire.Finalized{}, "TimeRewound": wire.TimeRewound{}, "ReadOnlySet": wire.ReadOnlySet{}, "NodeRemoved": wire.NodeRemoved{}, "NodeDraining": wire.NodeDraining{}, "NodeVoting": wire.NodeVoting{}, "ProxyConfig": wire.ProxyConfig{}, "StreamConfig": wire.StreamConfig{},
		"TypeConfig": wire.TypeConfig{}, "ResourceConfig": wire.ResourceConfig{}, "Retried": wire.Retried{},
		"Restored": wire.Restored{}, "ClusterKeys": wire.ClusterKeys{}, "ClusterKey": wire.ClusterKey{},
		"ChangeReport": wire.Report[wire.ReportedChange]{}, "ReportedChange": wire.ReportedChange{},
		"ConvergenceReport": wire.Report[wire.ReportedConvergence]{}, "ReportedConvergence": wire.ReportedConvergence{},
		"RejectionReport": wire.Report[wire.ReportedRejections]{}, "ReportedRejections": wire.ReportedRejections{},
		"ProxyReport": wire.Report[wire.ReportedProxies]{}, "ReportedProxies": wire.ReportedProxies{},
		"AvailabilityReport": wire.Report[wire.ReportedAvailability]{}, "ReportedAvailability": wire.ReportedAvailability{},
		"MetricReport": wire.Report[wire.ReportedMetric]{}, "ReportedMetric": wire.ReportedMetric{},
		"SlowProxy": wire.SlowProxy{}, "ReportedRestore": wire.ReportedRestore{},

		"RequestLog": wire.RequestLog{}, "LoggedRequest": wire.LoggedRequest{},

		"TrafficTimeline": wire.TrafficTimeline{}, "TrafficInterval": wire.TrafficInterval{},
		"TrafficSummary": wire.TrafficSummary{}, "TrafficSummaries": wire.TrafficSummaries{}, "FleetTraffic": wire.FleetTraffic{},
		"ClusterTraffic": wire.ClusterTraffic{}, "ListenerTraffic": wire.ListenerTraffic{}, "HostCount": wire.HostCount{},
		"UnhealthyEndpoint": wire.UnhealthyEndpoint{},
		"ExplainRequest":    wire.ExplainRequest{}, "Explanation": wire.Explanation{}, "ExplainedBackend": wire.ExplainedBackend{},
		"ResponseShare": wire.ResponseShare{}, "SkippedRoute": wire.SkippedRoute{}, "PolicyFeature": wire.PolicyFeature{},
		"RouteMap": wire.RouteMap{}, "MappedListener": wire.MappedListener{}, "MappedHost": wire.MappedHost{},
		"MappedRoute": wire.MappedRoute{}, "MappedBackend": wire.MappedBackend{}, "MappedCluster": wire.MappedCluster{},
		"Site": wire.Site{}, "Sites": wire.Sites{}, "SiteBackend": wire.SiteBackend{}, "SiteBackendTraffic": wire.SiteBackendTraffic{},
		"StreamRoute": wire.StreamRoute{}, "StreamRoutes": wire.StreamRoutes{}, "StreamTraffic": wire.StreamTraffic{},
		"SiteCertificate": wire.SiteCertificate{}, "SiteReadiness": wire.SiteReadiness{},
		"SiteTraffic": wire.SiteTraffic{}, "SiteRule": wire.SiteRule{}, "SiteInterval": wire.SiteInterval{}, "SiteHistoryEntry": wire.SiteHistoryEntry{}, "RouteMetrics": wire.RouteMetrics{},

		"JoinToken": wire.JoinToken{}, "JoinTokenList": wire.List[wire.JoinToken]{}, "JoinTokenPut": wire.JoinTokenPut{},
		"JoinTokenCreated": wire.JoinTokenCreated{}, "Agent": wire.Agent{}, "AgentList": partialList[wire.Agent]{}, "Crash": wire.Crash{},
		"Upgrade": wire.Upgrade{}, "UpgradeMachine": wire.UpgradeMachine{}, "UpgradeStart": wire.UpgradeStart{}, "UpgradeRevert": wire.UpgradeRevert{},
		"AgentFacts": wire.AgentFacts{}, "EnvoyFacts": wire.EnvoyFacts{}, "ClusterHealth": wire.ClusterHealth{}, "UnhealthyHost": wire.UnhealthyHost{},

		"LiveNames": wire.LiveNames{}, "OIDCProvider": wire.OIDCProvider{}, "UnusedResource": wire.UnusedResource{}, "MissingSecret": wire.MissingSecret{},
		"Dependents": wire.Dependents{},
	}
}

// TestSchemasAndTypesAgree: same fields, and what the document requires is
// never left out.
func TestSchemasAndTypesAgree(t *testing.T) {
	t.Parallel()
	types := shapes()
	for name, ref := range document(t).Components.Schemas {
		value, known := types[name]
		if !known {
			if ref.Value.AdditionalProperties.Has != nil && !*ref.Value.AdditionalProperties.Has {
				t.Errorf("schema %s has no type in package wire", name)
			}
			continue
		}
		delete(types, name)
		has, required := fields(reflect.TypeOf(value))
		properties := slices.Sorted(maps.Keys(ref.Value.Properties))
		if !slices.Equal(has, properties) {
			t.Errorf("%s: the type has %v, the schema %v", name, has, properties)
		}
		want := slices.Sorted(slices.Values(ref.Value.Required))
		// request_id is left out of problems that are not answers. Go clients always send
		// accept_terms, which a local CA does not need.
		if name != "Problem" && name != "IssuerPut" && !slices.Equal(required, want) {
			t.Errorf("%s: the type always has %v, the schema requires %v", name, required, want)
		}
	}
	for name := range types {
		t.Errorf("type %s has no schema", name)
	}
}

// fields lists the JSON names of a struct, and those that are always there.
func fields(t reflect.Type) (all, always []string) {
	for i := range t.NumField() {
		if t.Field(i).Anonymous {
			more, required := fields(t.Field(i).Type)
			all, always = append(all, more...), append(always, required...)
			continue
		}
		name, options, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		if name == "-" {
			continue
		}
		all = append(all, name)
		if options == "" {
			always = append(always, name)
		}
	}
	slices.Sort(all)
	slices.Sort(always)
	return all, always
}

// constants returns the codes of package wire by their Go names.
func constants(t *testing.T) map[string]wire.Code {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../wire/code.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	codes := map[string]wire.Code{}
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			return true
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
			value, err := strconv.Unquote(literal.Value)
			if err != nil {
				t.Fatal(err)
			}
			codes[spec.Names[0].Name] = wire.Code(value)
		}
		return true
	})
	return codes
}

// TestCodes: each is in the document, has a status of its own choice, and is
// the subject of a test in this package.
func TestCodes(t *testing.T) {
	t.Parallel()
	var listed []string
	for _, v := range document(t).Components.Schemas["Code"].Value.Enum {
		listed = append(listed, v.(string))
	}
	tests := sources(t)
	var codes []string
	for name, code := range constants(t) {
		codes = append(codes, string(code))
		if code != wire.CodeInternal && code.Status() == wire.CodeInternal.Status() {
			t.Errorf("%s has no status", code)
		}
		isSent := code != wire.CodePauseEnded // clients may still name it
		if isSent && !regexp.MustCompile(`wire\.`+name+`\b`).MatchString(tests) {
			t.Errorf("no test demands %s", name)
		}
	}
	slices.Sort(codes)
	slices.Sort(listed)
	if !slices.Equal(codes, listed) {
		t.Errorf("package wire has\n%v, the document\n%v", codes, listed)
	}
}

func sources(t *testing.T) string {
	t.Helper()
	names, err := filepath.Glob("*_test.go")
	if err != nil || len(names) == 0 {
		t.Fatal("no tests found", err)
	}
	var all strings.Builder
	for _, name := range names {
		if name == "fakes_test.go" {
			continue // says codes, demands none
		}
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(raw)
	}
	return all.String()
}

// TestDocumentIsServedExactly: what clients get is the document in the
// repository.
func TestDocumentIsServedExactly(t *testing.T) {
	t.Parallel()
	want, err := openapi.JSON()
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	got := r.get("/api/v1/openapi.json").is(200)
	if string(got.raw) != string(want) || !json.Valid(got.raw) {
		t.Errorf("served document differs from the source: %d and %d bytes", len(got.raw), len(want))
	}
}
