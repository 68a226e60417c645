package sitefile

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/site"
)

// The keys that are not flags of expose with the same meaning.
const (
	keySites   = "sites"
	keyOnly    = "only"
	keyWithout = "without"
	keyDelete  = "delete"
	// anchorPrefix starts the top-level keys that only hold anchors.
	anchorPrefix = "x-"
)

// maxProblems is the number of errors that are reported for one file.
const maxProblems = 50

// fieldsByKey returns the description of every key of a file, except sites.
func fieldsByKey() map[string]site.Field {
	fields := map[string]site.Field{
		keyTargets: {Type: site.List}, keyWithout: {Type: site.List}, keyDelete: {Type: site.Switch},
		keySecret: {}, keyIssuer: {}, keyNoTLS: {Type: site.Switch},
		keyOnly: {Type: site.List, Scope: site.Shared},
	}
	for _, field := range site.Fields() {
		fields[field.Flag()] = field
	}
	return fields
}

// values holds the keys of one mapping.
type values struct {
	Flags

	only, targets, without []string
	remove                 bool
}

// problem is an error in a file.
type problem struct {
	line int
	text string
}

// parser holds the state of parse.
type parser struct {
	file   *File
	fields map[string]site.Field
	// flags decodes into values, which is cleared for each mapping.
	flags  *pflag.FlagSet
	values values

	readFile func(name string) ([]byte, error)
	// contents has the files that have been read, since many sites may name the same one.
	contents map[string]string
	// contentBytes counts such a file once for each site, as the request will.
	contentBytes int

	problems []problem
	// reported is a set, because every site that merges a mapping finds its errors again.
	reported map[problem]bool
}

// parse parses the text of a file. readFile returns the content of the files that it names.
func parse(name string, text []byte, readFile func(name string) ([]byte, error)) (*File, error) {
	p := &parser{
		file: &File{name: name, Set: wire.SiteSet{Sites: []wire.SiteEntry{}}}, fields: fieldsByKey(),
		flags:    pflag.NewFlagSet("", pflag.ContinueOnError),
		readFile: readFile, contents: map[string]string{}, reported: map[problem]bool{},
	}
	p.values.AddTo(p.flags)
	p.flags.StringSliceVar(&p.values.only, keyOnly, nil, "")
	p.flags.StringSliceVar(&p.values.targets, keyTargets, nil, "")
	p.flags.StringSliceVar(&p.values.without, keyWithout, nil, "")
	p.flags.BoolVar(&p.values.remove, keyDelete, false, "")
	if root := p.root(text); root != nil {
		p.readTop(root)
	}
	if err := p.err(); err != nil {
		return nil, err
	}
	return p.file, nil
}

func (p *parser) fail(line int, format string, args ...any) {
	x := problem{line, fmt.Sprintf(format, args...)}
	if !p.reported[x] && len(p.problems) < maxEntries {
		p.reported[x] = true
		p.problems = append(p.problems, x)
	}
}

// err returns the problems in the order of their lines, or nil.
func (p *parser) err() error {
	slices.SortStableFunc(p.problems, func(a, b problem) int { return a.line - b.line })
	var errs []error
	for _, x := range p.problems[:min(len(p.problems), maxProblems)] {
		errs = append(errs, fmt.Errorf("%s:%d: %s", p.file.name, x.line, x.text))
	}
	if more := len(p.problems) - maxProblems; more > 0 {
		errs = append(errs, fmt.Errorf("and %d more", more))
	}
	return errors.Join(errs...)
}

// root returns the mapping of the file's only document, or nil if there is none to read.
func (p *parser) root(raw []byte) *yaml.Node {
	text, err := inputfile.Decode(raw)
	if err != nil {
		p.fail(1, "%v", err)
		return nil
	}
	if line := lineOfExcess(text); line > 0 {
		p.fail(line, "the file has more than the limit of %d values; shorten its lists", maxValues)
		return nil
	}
	roots, err := documents(text)
	if other := otherFormat(p.file.name, text, roots); other.text != "" {
		p.fail(other.line, "%s", other.text)
		return nil
	}
	switch {
	case err != nil:
		x := syntaxProblem(text, err)
		p.fail(x.line, "%s", x.text)
	case len(roots) == 0:
		p.fail(1, `the file is empty; it needs the key "sites", as in the output of "ecpctl sites export"`)
	case roots[0].Kind != yaml.MappingNode:
		p.fail(roots[0].Line, `a site file must be a mapping with the key "sites", as in the output of "ecpctl sites export"`)
	case circularAlias(roots[0], map[*yaml.Node]bool{}) != nil:
		alias := circularAlias(roots[0], map[*yaml.Node]bool{})
		p.fail(alias.Line, "*%s is inside its own anchor on line %d; check the indentation, and that no line such as sites: is missing",
			alias.Value, alias.Alias.Line)
	case expandedSize(roots[0], map[*yaml.Node]int{}) > maxFileBytes:
		p.fail(roots[0].Line, "with its aliases expanded, the file is larger than the limit of %d MiB; "+
			"look for very long lists, and for aliases that contain each other", maxFileBytes>>20)
	default:
		if len(roots) > 1 {
			p.fail(roots[1].Line, `a site file has only one YAML document; remove the "---", and list all sites under one key "sites"`)
		}
		return roots[0]
	}
	return nil
}

func (p *parser) readTop(root *yaml.Node) {
	var sites *pair
	p.file.top = positions{}
	for _, x := range p.pairs(root) {
		field, isKnown := p.fields[x.key]
		switch {
		case strings.HasPrefix(x.key, anchorPrefix):
		case x.key == keySites:
			sites = &x
			p.file.top[keySites] = position{line: x.line}
		case isKnown && field.Scope == site.Shared:
			p.file.top[x.key] = p.set(x, field)
		default:
			p.fail(x.line, "%s", p.misplacedAtTop(x))
		}
	}
	set, shared := &p.file.Set, &p.values.Patch
	set.Only = p.values.only
	set.Bind = shared.Bind
	set.AccessLog = shared.AccessLog
	set.TrustedProxies = shared.TrustedProxies
	set.AcceptTerms = shared.AcceptTerms
	set.Email = shared.Email
	if sites != nil {
		p.readSites(*sites)
	} else if len(p.problems) == 0 {
		p.fail(root.Line, `the key "sites" is missing; for a file without sites, write sites: {}`)
	}
}

func (p *parser) readSites(sites pair) {
	if isNull(sites.value) {
		p.fail(sites.line, `"sites" is empty; indent the sites below it, or write sites: {} if there are none`)
		return
	}
	if sites.value.Kind != yaml.MappingNode {
		p.fail(sites.line, `"sites" must map hostnames to their settings, without dashes, as in shop.example.com: {targets: 10.0.0.5:8080}`)
		return
	}
	lines := map[string]int{}
	for _, x := range p.pairs(sites.value) {
		host, err := site.ParseHost(x.key)
		_, isKey := p.fields[x.key]
		if isKey && x.value.Kind != yaml.MappingNode {
			p.fail(x.line, "%q is a key, not a hostname; check its indentation", x.key)
			continue
		}
		if first, isRepeated := lines[host]; err != nil {
			p.fail(x.line, "%s", explainHost(x.key, err))
		} else if isRepeated {
			p.fail(x.line, "%q is the same site as the one on line %d; combine the two, or remove one", x.key, first)
		} else {
			lines[host] = x.line
		}
		p.readSite(host, x)
	}
}

func (p *parser) readSite(host string, body pair) {
	if body.value.Kind != yaml.MappingNode || len(body.value.Content) == 0 {
		p.fail(body.line, "the site %.80q needs indented keys, such as targets: 10.0.0.5:8080; to remove it, write delete: true", body.key)
		return
	}
	p.values = values{}
	at := positions{"": {line: body.line}}
	for _, x := range p.pairs(body.value) {
		if field, isKnown := p.fields[x.key]; isKnown && field.Scope == site.PerSite {
			at[x.key] = p.set(x, field)
		} else {
			p.fail(x.line, "%s", p.misplacedInSite(x))
		}
	}
	entry := wire.SiteEntry{Host: host, Delete: true}
	if !p.values.remove {
		entry = p.entry(host, at)
	} else if len(p.pairs(body.value)) > 1 {
		p.fail(at[keyDelete].line, `"delete" would remove %.80q, which has other keys; if you mean that site, remove those keys, `+
			"and otherwise restore the hostname above this line", body.key)
	}
	p.file.Set.Sites = append(p.file.Set.Sites, entry)
	p.file.sites = append(p.file.sites, at)
}

// entry returns the site whose keys have just been decoded.
func (p *parser) entry(host string, at positions) wire.SiteEntry {
	v := &p.values
	switch {
	case v.NoTLS && v.Secret+v.Issuer != "":
		p.fail(at[keyNoTLS].line, `"no-tls" contradicts the site's "secret" or "issuer"; remove one of them`)
	case v.Secret != "" && v.Issuer != "":
		p.fail(at[keyIssuer].line, `"issuer" orders a certificate, but "secret" names an existing one; remove one of them`)
	}
	for key, position := range at {
		if field := p.fields[key]; field.Type == site.File && field.IsSet(&v.Patch) {
			value, _ := field.In(&v.Patch).(*string)
			*value = p.content(key, *value, position.line)
			p.countContent(key, len(*value), position.line)
		}
	}
	entry := wire.SiteEntry{
		Host: host, SiteSpec: v.Patch.SiteSpec, Without: v.without,
		BasicAuth: v.Patch.BasicAuth, OIDCClientSecret: v.Patch.OIDCClientSecret,
	}
	entry.TLS = v.TLS()
	for _, target := range v.targets {
		if hint := explainTarget(target); hint != "" {
			p.fail(at[keyTargets].line, "targets: %s", hint)
		}
	}
	SetTargets(&entry.SiteSpec, v.targets)
	return entry
}

// countContent reports the file that takes the sites past the limit.
func (p *parser) countContent(key string, size, line int) {
	wasWithinLimit := p.contentBytes <= maxFileBytes
	p.contentBytes += size
	if wasWithinLimit && p.contentBytes > maxFileBytes {
		p.fail(line, "%s: the files that the sites name exceed %d MiB in total, counted once for each site; use smaller files",
			key, maxFileBytes>>20)
	}
}

// content returns the content of the file that a key names.
func (p *parser) content(key, name string, line int) string {
	if key == "backend-ca" && strings.Contains(name, "-----BEGIN") {
		return name
	}
	if strings.Contains(strings.TrimSpace(name), "\n") { // the error must not print a secret
		p.fail(line, "%q takes the name of a file, not its content", key)
		return ""
	}
	if content, ok := p.contents[name]; ok {
		return content
	}
	content, err := p.readFile(name)
	if err == nil {
		content, err = inputfile.Decode(content)
	}
	if err == nil {
		err = CheckContent(name, content)
	} else if cause, ok := errors.AsType[*fs.PathError](err); ok && key != "backend-ca" {
		err = cause.Err // the name may be the secret itself
	}
	if err != nil {
		advice := ""
		if key == "basic-auth" && errors.Is(err, fs.ErrNotExist) {
			advice = `; for a user with a generated password, use the key "basic-auth-user"`
		}
		p.fail(line, "%s: %v; the value is the name of a file, relative to the site file%s", key, err, advice)
		return ""
	}
	p.contents[name] = string(content)
	return p.contents[name]
}
