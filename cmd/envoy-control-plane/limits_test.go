package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// limitSections says what docs/reference/limits.md shows: constants, patterns, fields of a Config that have a default, and
// flags. Values and texts come from the source; limitSource.limit says how a comment becomes a row.
// List a limit only if users plan for it, or could reach it without an error that explains it.
var limitSections = []struct {
	title  string
	limits []string
}{
	{"Requests to the REST API", []string{
		"api/wire.MaxBodyBytes", "api.Config.RequestLimit", "api/internal/proxies.maxStatusWait", "--caller-rate",
		"api/internal/authn.MaxTokenLife", "fsm.maxRememberedFor",
		"api/internal/pipeline.MaxTranslatedBytes", "api/wire.MaxTokenBytes",
		"api/internal/turn.largeReadBytes", "api/internal/turn.maxTenantReads",
		"api/internal/turn.maxNodeReads", "api/internal/rest.MaxPeerWait",
	}},
	{"Names and sites", []string{
		"api/internal/rest.strictName", "api/internal/certificates.maxCertificateNames",
		"internal/site.maxTargets", "internal/site.maxPaths",
		"internal/site.maxMaintenanceBytes", "internal/site.maxAliases", "cmd/ecpctl/internal/sitefile.maxFileBytes",
		"internal/gateway/policyapi.MaxBufferedSiteBytes",
	}},
	{"Gateway API documents", []string{
		"internal/gateway/document.maxDocumentBytes", "internal/gateway.maxAttachments",
		"internal/gateway.maxGeneratedBytes", "internal/gateway.maxRateLimitClients",
		"internal/gateway/substitute.maxPasswordBytes", "internal/gateway/substitute.maxPasswordChecks",
		"internal/gateway.maxResponseBodyBytes", "internal/gateway/substitute.maxInsertedBytes",
		"internal/gateway/document.maxDocumentValues", "internal/gateway.maxReferences", "internal/gateway.maxSelections",
		"internal/gateway.maxRegexSize", "internal/gateway/kinds.maxTrustedProxies",
	}},
	{"Conversion of Ingresses", []string{
		"internal/gateway/ingress.maxPathBytes", "internal/gateway/ingress.maxSnippetBytes",
		"internal/gateway/ingress.maxAliasPaths", "internal/gateway/ingress.maxComparisonSteps",
	}},
	{"Storage quotas", []string{
		"fsm.DefaultBudget", "fsm.tenantPart", "fsm.historyPart", "fsm.proxiesPart", "fsm.answersPart",
		"fsm.maxAccessRows", "fsm.maxTenantsRows", "fsm.maxEndedGrants", "fsm.maxEndedGrantsPerTenant",
	}},
	{"Retention", []string{
		"fsm.defaultRevisionHistory", "fsm.maxRollouts", "fsm.maxUnstableRollouts", "fsm.maxSpan",
		"fsm.pastContents", "fsm.pastHours", "--proxy-retention",
		"fsm.maxRecentEvents", "--archive-replay-window", "fsm.defaultMaxOutboxBytes", "fsm.outboxReserveBytes",
		"archive.maxWaitingAuditEntries", "archive.maxFoldedAddresses",
	}},
	{"Rollouts", []string{
		"xds/session.maxIgnoredSecrets", "api/internal/revert.maxSearchedRevisions", "fsm.MaxSubjects",
	}},
	{"Proxies", []string{"xds.Config.MaxNames", "xds.Config.MaxRecvMsgSize"}},
	{"Certificate orders", []string{"cluster/certificates.maxRunningPerTenant", "cluster/certificates.maxRunning"}},
	{"Live traffic", []string{
		"internal/traffic.MaxWindow", "internal/traffic.maxBytes", "internal/traffic.maxFleetBytes",
		"internal/traffic.maxFleetRows", "archive/rollup.maxLiveBytes", "--request-log-proxies",
		"internal/traffic/journal.maxEntries",
	}},
	{"Request log", []string{
		"internal/requestlog.maxAge", "internal/requestlog.maxBytes", "internal/requestlog.maxQueueEntries",
		"internal/requestlog.maxTextBytes", "internal/requestlog.maxReadRate", "internal/requestlog.maxLag",
	}},
	{"Probes", []string{
		"internal/probe.MaxTime", "internal/probe/preflight.MaxRequests", "internal/probe/preflight.maxAddresses",
		"internal/probe/preflight.maxReadBytes", "internal/probe/preflight.maxBackends",
		"api/internal/review.maxProbedFleets", "api/internal/review.maxProbeFindings",
		"xds.probeBurst", "xds.probeRate", "internal/probe.maxRequests", "internal/probe/preflight.maxSiteAddresses",
	}},
	{"Agent connections", []string{"internal/agent/agentserver.tokenRate"}},
	{"Agents", []string{"fsm.maxJoinTokens", "internal/agent/upgrade.maxSilence", "fsm.crashInterval"}},
	{"Event streams", []string{"--event-streams", "api.Config.EventWrite"}},
	{"Lists in responses", []string{
		"api/wire.DefaultLimit", "api/wire.MaxLimit", "api/wire.MaxPageBytes", "archive.maxRange",
		"api/internal/fleets.maxReverted",
	}},
	{"Explaining requests", []string{
		"internal/revision/explain.maxDecodedBytes", "internal/revision/impact.maxComparedBytes",
	}},
	{"Nodes", []string{
		"cluster/internal/placement.maxVoters", "cluster.maxServers",
		"cmd/envoy-control-plane/internal/metrics.maxFleetSeries",
		"cmd/envoy-control-plane/internal/metrics.maxRenewedSeries",
		"api/internal/sitehealth.maxFailingSites", "internal/diagnosis.maxNamed", "cluster.maxMessageBytes",
		"api/internal/translation.maxCacheBytes", "api/internal/sitelist.maxCacheBytes",
	}},
}

// siteCapacity has measured figures, which follow from several limits.
const siteCapacity = `
## How many sites fit

**A fleet holds about 5,000 HTTPS sites.** The first limit that it reaches is the size of its [generated resources](#gateway-api-documents),
of which a site without options takes about 3 KiB. Depending on the hostnames (21 to 39 characters) and on whether the certificates are
automatic, 4,800 to 6,200 such sites fit. Options, paths and aliases take more. At the limit, a change that adds a site is refused, and the
existing sites are still served. Put further sites into another fleet with its own proxies, and point their DNS records at those.

**A tenant holds about 6,000 such sites by default**, in all of its fleets together. The number of secrets and certificates has no limit of its
own, but each site takes about 20 KiB of the tenant's [storage quota](#storage-quotas). Before you fill a second fleet, raise the
state budget by 256 MiB for every further 6,000 sites, and [size the nodes](../deploy/sizing.md#state) for it.

**Add or remove many sites in one change**, with a [list of sites](ecpctl.md#ecpctl-sites-apply). After each such change, Envoy keeps the previous version of
the HTTPS listener for its drain time, which is 10 minutes by default. That takes about 5 MiB for every 1,000 sites, so 100 separate changes
within that time need 500 MiB among 1,000 sites. A new backend or certificate does not replace the listener.

**A change translates only the sites that depend on it**, through a reference, a selector or a hostname. It translates the whole
fleet, which is [several times slower](benchmarks.md#one-site-among-thousands), if that has Ingresses, comes from the Kubernetes controller or is at
a limit. The same holds if a wildcard covers most sites, if their HTTPS port has a listener without a hostname, or if a Gateway has a
health check or a protected route for all hostnames.

**With Ingresses, each previous version takes about 13 MiB for every 1,000 TLS hosts**, or 25 MiB if they have policies such as a body limit.
The Kubernetes controller [batches such changes](../kubernetes/managed-proxies.md#bursts-of-changes) for managed proxies. Give other proxies
enough memory for the changes of one drain time.
`

// TestLimitsReference makes docs/reference/limits.md of the limits in the source.
func TestLimitsReference(t *testing.T) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	(&config.Config{}).Register(flags)
	packages := map[string]limitSource{}
	var out strings.Builder
	out.WriteString("# Limits\n\n" +
		"Each value is a maximum. A value followed by a flag is the default of that [setting](settings.md); all other limits are fixed.\n" +
		"Lowercase codes are [error codes](errors.md) of the REST API; uppercase codes are gRPC status codes.\n" +
		"Internal limits are omitted, as are most limits on single fields, which validation errors report.\n" +
		siteCapacity)
	for _, section := range limitSections {
		fmt.Fprintf(&out, "\n## %s\n\n| limit | value | when exceeded |\n| --- | --- | --- |\n", section.title)
		for _, entry := range section.limits {
			var text, value string
			if name, isFlag := strings.CutPrefix(entry, "--"); isFlag {
				text, value = flagLimit(t, flags.Lookup(name), entry)
			} else {
				folder, name, _ := strings.Cut(entry, ".")
				if packages[folder] == nil {
					packages[folder] = readLimits(t, folder)
				}
				text, value = packages[folder].limit(t, folder, name)
			}
			limit, beyond, _ := strings.Cut(strings.TrimSuffix(text, "."), ". ")
			fmt.Fprintf(&out, "| %s | %s | %s |\n", marked(t, limit), value, marked(t, beyond))
		}
	}
	testkit.Generated(t, "../../docs/reference/limits.md", out.String())
}

// marked returns a text with its codes, flags and fields as Markdown.
func marked(t *testing.T, text string) string {
	t.Helper()
	codes := regexp.MustCompile(`\b(gets?) ([a-z_]+)\b`)
	for _, m := range codes.FindAllStringSubmatch(text, -1) {
		if code := wire.Code(m[2]); code.Status() == wire.CodeInternal.Status() {
			t.Errorf("%q: the API has no error code %s", text, code)
		}
	}
	text = codes.ReplaceAllString(text, "$1 `$2`")
	return regexp.MustCompile("(^|[ (])(--[a-z=-]+|[A-Za-z]+_[A-Za-z_]+|Idempotency-Key)").ReplaceAllString(text, "$1`$2`")
}

// flagLimit returns the help text of a flag and its default.
func flagLimit(t *testing.T, f *pflag.Flag, entry string) (text, value string) {
	t.Helper()
	if f == nil {
		t.Fatalf("there is no flag %s: correct limitSections in limits_test.go", entry)
	}
	text, _, _ = strings.Cut(f.Usage, " [")
	if d, err := time.ParseDuration(f.DefValue); err == nil {
		value = spanText(d)
	} else if n, err := strconv.ParseInt(f.DefValue, 10, 64); err == nil {
		value = numberText(n)
	} else {
		t.Fatalf("the default of %s is %q, neither a number nor a time", entry, f.DefValue)
	}
	return text, fmt.Sprintf("%s (`%s`)", value, entry)
}

// limitSource has the limits of a package by name, those of a Config as "Config.MaxNames".
type limitSource map[string]*limitFact

type limitFact struct {
	comment string
	expr    ast.Expr
	value   types.TypeAndValue
}

// limit returns the comment of a limit and its value. The comment is like "maxLabels is how many labels a fleet has. More
// get invalid_argument." The first sentence says what is limited, the others what happens beyond it. "--state-budget
// changes it." names a setting. Further paragraphs are for developers.
func (s limitSource) limit(t *testing.T, folder, name string) (text, value string) {
	t.Helper()
	l := s[name]
	if l == nil || l.value.Value == nil {
		t.Fatalf("%s has no limit %s any more: write its new name into limitSections in limits_test.go, or remove it there if the limit is gone", folder, name)
	}
	paragraph, _, _ := strings.Cut(l.comment, "\n\n")
	short := name[strings.LastIndex(name, ".")+1:]
	_, text, ok := strings.Cut(strings.Join(strings.Fields(paragraph), " "), short+" is ")
	if !ok {
		t.Fatalf("docs/reference/limits.md needs a comment at %s in %s that begins with %q", name, folder, short+" is ")
	}
	value = l.text(name)
	setting := regexp.MustCompile(` (--[a-z-]+) changes it\.`)
	if m := setting.FindStringSubmatch(text); m != nil {
		text, value = strings.Replace(text, m[0], "", 1), fmt.Sprintf("%s (`%s`)", value, m[1])
	}
	return text, value
}

// text returns the value for people. Its unit follows from the type, the name, or for sizes from a shift.
func (l *limitFact) text(name string) string {
	if l.value.Value.Kind() == constant.String {
		return "`" + constant.StringVal(l.value.Value) + "`"
	}
	n, _ := constant.Int64Val(constant.ToInt(l.value.Value))
	shift, _ := l.expr.(*ast.BinaryExpr)
	switch {
	case l.value.Type.String() == "time.Duration", strings.HasSuffix(name, "For"):
		return spanText(time.Duration(n))
	case strings.HasSuffix(name, "Ms"):
		return spanText(time.Duration(n) * time.Millisecond)
	case strings.HasSuffix(name, "Hours"):
		return spanText(time.Duration(n) * time.Hour)
	case strings.HasSuffix(name, "Part"):
		return fmt.Sprintf("1/%d", n)
	case strings.HasSuffix(name, "Bytes"), shift != nil && shift.Op == token.SHL:
		return sizeText(n)
	}
	return numberText(n)
}

func spanText(d time.Duration) string {
	switch {
	case d >= 48*time.Hour && d%(24*time.Hour) == 0:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d%time.Hour == 0:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%d min", d/time.Minute)
	}
	return fmt.Sprintf("%v s", d.Seconds())
}

func sizeText(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return numberText(n>>20) + " MiB"
	case n%(1<<10) == 0:
		return numberText(n>>10) + " KiB"
	}
	return numberText(n) + " bytes"
}

func numberText(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", numberText(n/1000), n%1000)
}

// onlyTime imports the units of package time. Constants need no other package, and errors that follow do not matter.
type onlyTime struct{}

func (onlyTime) Import(path string) (*types.Package, error) {
	if path != "time" {
		return nil, errors.New("not needed")
	}
	const units = `package time
type Duration int64
const (
	Nanosecond Duration = 1
	Microsecond = 1000 * Nanosecond
	Millisecond = 1000 * Microsecond
	Second = 1000 * Millisecond
	Minute = 60 * Second
	Hour = 60 * Minute
)`
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, "time.go", units, 0)
	if err != nil {
		return nil, err
	}
	return new(types.Config).Check("time", set, []*ast.File{file}, nil)
}

// readLimits reads the constants, patterns and defaults of a package.
func readLimits(t *testing.T, folder string) limitSource {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("../..", folder, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	set, files := token.NewFileSet(), []*ast.File(nil)
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	check := types.Config{Importer: onlyTime{}, Error: func(error) {}}
	_, _ = check.Check(folder, set, files, info) // it fails for lack of imports
	found := limitSource{}
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GenDecl:
				found.addValues(n)
			case *ast.TypeSpec:
				found.addFields(n)
			case *ast.CallExpr:
				found.addDefault(n)
			}
			return true
		})
	}
	for _, l := range found {
		l.value = info.Types[l.expr]
	}
	return found
}

func (s limitSource) at(name string) *limitFact {
	if s[name] == nil {
		s[name] = &limitFact{}
	}
	return s[name]
}

// addValues adds constants, and variables with a pattern.
func (s limitSource) addValues(d *ast.GenDecl) {
	for _, spec := range d.Specs {
		v, ok := spec.(*ast.ValueSpec)
		if !ok || len(v.Values) != 1 {
			continue
		}
		l := s.at(v.Names[0].Name)
		l.comment, l.expr = v.Doc.Text(), v.Values[0]
		if !d.Lparen.IsValid() {
			l.comment = d.Doc.Text()
		}
		if call, ok := l.expr.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "regexp.MustCompile" {
			l.expr = call.Args[0]
		}
	}
}

// addFields adds the comments of a Config.
func (s limitSource) addFields(d *ast.TypeSpec) {
	if c, ok := d.Type.(*ast.StructType); ok && d.Name.Name == "Config" {
		for _, f := range c.Fields.List {
			for _, name := range f.Names {
				s.at("Config." + name.Name).comment = f.Doc.Text()
			}
		}
	}
}

// addDefault adds the value of a field of a Config: from setDefault(&c.MaxNames, 100_000), or from
// cmp.Or(cfg.RequestLimit, 30*time.Second).
func (s limitSource) addDefault(call *ast.CallExpr) {
	if f := types.ExprString(call.Fun); f != "setDefault" && f != "cmp.Or" || len(call.Args) != 2 {
		return
	}
	to := call.Args[0]
	if address, ok := to.(*ast.UnaryExpr); ok {
		to = address.X
	}
	if field, ok := to.(*ast.SelectorExpr); ok {
		s.at("Config." + field.Sel.Name).expr = call.Args[1]
	}
}
