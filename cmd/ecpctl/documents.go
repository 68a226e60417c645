package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/envoyfile"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

const wrapperType = manifest.WrapperType

// document is one Envoy message or Kubernetes object; see [manifest.Document].
type document struct {
	raw    json.RawMessage
	origin manifest.Origin
}

func (d document) file() string { return d.origin.File() }

// within is the [manifest.Locator] for a request whose body is the document.
func (d document) within(path string) (string, int) { return d.origin.Locate(path) }

func fromManifest(docs []manifest.Document, err error) ([]document, error) {
	out := make([]document, len(docs))
	for i, d := range docs {
		out[i] = document{d.Raw, d.Origin}
	}
	return out, err
}

func toManifest(docs ...document) []manifest.Document {
	out := make([]manifest.Document, len(docs))
	for i, d := range docs {
		out[i] = manifest.Document{Raw: d.raw, Origin: d.origin}
	}
	return out
}

// expander returns the Envoy messages in one JSON value or YAML document.
type expander func(document) ([]document, error)

// expand is the expander for resources.
func expand(d document) ([]document, error) { return fromManifest(manifest.Expand(toManifest(d)[0])) }

// forgiver is told about duplicate keys. Without a forgiver, they are errors.
type forgiver func(error)

func newReader(stdin io.Reader, expand expander, forgive []forgiver) manifest.Reader {
	r := manifest.Reader{Stdin: stdin, Expand: func(d manifest.Document) ([]manifest.Document, error) {
		docs, err := expand(document{d.Raw, d.Origin})
		return toManifest(docs...), err
	}}
	if len(forgive) > 0 {
		r.DuplicateKey = forgive[0]
	}
	return r
}

// readDocuments reads files, directories and standard input ("-").
func readDocuments(paths []string, recursive bool, stdin io.Reader, expand expander, forgive ...forgiver) ([]document, error) {
	r := newReader(stdin, expand, forgive)
	r.Recursive = recursive
	return fromManifest(r.Read(paths))
}

func readFile(path string, stdin io.Reader, expand expander, forgive ...forgiver) ([]document, error) {
	return fromManifest(newReader(stdin, expand, forgive).ReadFile(path))
}

func parse(name string, text []byte, expand expander, forgive ...forgiver) ([]document, error) {
	return fromManifest(newReader(nil, expand, forgive).Parse(name, text))
}

// imported returns a resource that was imported from a file.
func imported(file document, r envoyfile.Resource) document {
	return document{r.Raw, manifest.Imported(toManifest(file)[0], r).Origin}
}

// generated returns a document that is not from a file.
func generated(raw json.RawMessage, label string) document {
	return document{raw, manifest.Generated(label)}
}

// plan is what to write; see [manifest.Plan].
type plan struct {
	endpoints, secrets []live
	staged             []document
	// documents are Kubernetes objects, and deleteDocuments are the IDs of stored ones.
	documents       []document
	deleteDocuments []string
	retranslate     bool
	// fleetSecrets names the secrets that are restricted to the fleet if they are new.
	fleetSecrets map[string]bool
	// warnings and notices are about the input itself. They are printed as soon as it is read.
	warnings, notices []wire.FieldError
	// refresh translates the stored documents with the tenant's current certificates.
	refresh bool
	// pendingSecrets do not exist yet, but a dry run assumes that they do.
	pendingSecrets []string
}

// changesDocuments reports whether the plan makes the node translate the fleet's documents.
func (p *plan) changesDocuments() bool {
	return len(p.documents)+len(p.deleteDocuments) > 0 || p.retranslate || p.refresh
}

// needsDocumentSupport reports whether only nodes that support documents can write the plan.
func (p *plan) needsDocumentSupport() bool { return p.changesDocuments() || len(p.fleetSecrets) > 0 }

// live is a ClusterLoadAssignment or a Secret.
type live struct {
	name string
	document
}

func makePlan(docs []document) (*plan, error) {
	sorted, err := manifest.NewPlan(toManifest(docs...))
	return planFrom(sorted), err
}

func planFrom(sorted *manifest.Plan) *plan {
	p := &plan{fleetSecrets: sorted.FleetSecrets, warnings: sorted.Warnings, notices: sorted.Notices}
	for _, e := range sorted.Endpoints {
		p.endpoints = append(p.endpoints, live{e.Name, document{e.Raw, e.Origin}})
	}
	for _, s := range sorted.Secrets {
		p.secrets = append(p.secrets, live{s.Name, document{s.Raw, s.Origin}})
	}
	p.staged, _ = fromManifest(sorted.Staged, nil)
	p.documents, _ = fromManifest(sorted.Documents, nil)
	return p
}

// planOfType makes a plan of files that may contain only one live type.
func (a *app) planOfType(typeURL string, files []string) (*plan, error) {
	docs, err := readDocuments(files, false, a.in, expand)
	if err != nil {
		return nil, err
	}
	p, err := makePlan(docs)
	return p, errors.Join(err, p.checkType(typeURL))
}

// checkType returns an error if there is a document of another type.
func (p *plan) checkType(typeURL string) error {
	others := p.staged
	for _, d := range p.secrets {
		if typeURL != envoyfile.TypeSecret {
			others = append(others, d.document)
		}
	}
	for _, d := range p.endpoints {
		if typeURL != envoyfile.TypeEndpoints {
			others = append(others, d.document)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("%s is not a %s, the only type that this command accepts", others[0].origin.Position(), typeURL[strings.LastIndexByte(typeURL, '.')+1:])
}

// services returns the services whose endpoints clusters use, by cluster, where the names differ.
func (p *plan) services() map[string]string {
	out := map[string]string{}
	for _, d := range p.staged {
		var m struct {
			Type string `json:"@type"`
			Name string `json:"name"`
			EDS  struct {
				Service string `json:"service_name"`
			} `json:"eds_cluster_config"`
		}
		// What has another form names no service here.
		if json.Unmarshal(d.raw, &m) == nil && m.Type == envoyfile.TypeCluster && m.EDS.Service != "" {
			out[m.Name] = m.EDS.Service
		}
	}
	return out
}

// liveNames returns the names of the live documents, nil for none.
func (p *plan) liveNames() *wire.LiveNames {
	if !p.hasLive() {
		return nil
	}
	out := &wire.LiveNames{}
	for _, e := range p.endpoints {
		out.Endpoints = append(out.Endpoints, e.name)
	}
	for _, s := range p.secrets {
		out.Secrets = append(out.Secrets, s.name)
	}
	return out
}

// messages returns the staged documents for a change set.
func (p *plan) messages() []json.RawMessage {
	raw := make([]json.RawMessage, len(p.staged))
	for i, d := range p.staged {
		raw[i] = d.raw
	}
	return raw
}

// origin is the [manifest.Locator] for the plan's change set.
func (p *plan) origin(path string) (string, int) {
	if i, within, ok := manifest.CutItem(path, "upsert", len(p.staged)); ok {
		return p.staged[i].within(within)
	}
	if i, within, ok := manifest.CutItem(path, "documents", len(p.documents)); ok {
		return p.documents[i].within(within)
	}
	return path, 0
}

// relocate makes an API error refer to the files instead of the request. The error's detail may
// repeat the first path.
func relocate(err error, locate manifest.Locator) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || len(e.Errors) == 0 {
		return err
	}
	moved := *e
	if first := e.Errors[0].Path; first != "" {
		moved.Detail = strings.ReplaceAll(e.Detail, first+":", manifest.Position(locate(first))+":")
	}
	moved.Errors = relocateAll(e.Errors, locate)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, &moved)
	}
	return &moved
}

func relocateAll(errs []wire.FieldError, locate manifest.Locator) []wire.FieldError {
	return manifest.Relocate(errs, locate)
}

// withPath formats an error, warning or notice with its position.
func withPath(f wire.FieldError) string { return manifest.Describe(f) }
