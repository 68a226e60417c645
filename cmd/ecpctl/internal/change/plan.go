package change

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Plan is the content of one change: documents, resources, endpoints and secrets.
type Plan struct {
	Endpoints, Secrets []manifest.Live
	Staged             []manifest.Document
	// Documents are Kubernetes objects.
	Documents   []manifest.Document
	retranslate bool
	// providers holds the discovered OIDC providers of the documents, by issuer.
	providers map[string]wire.OIDCProvider
	// fleetSecrets names the secrets that are restricted to the fleet if they are new.
	fleetSecrets map[string]bool
	// warnings and notices are about the input itself. They are printed as soon as it is read.
	warnings, notices []wire.FieldError
	// Refresh translates the stored documents with the tenant's current certificates.
	Refresh bool
}

// ChangesDocuments reports whether the plan makes the node translate the fleet's documents.
func (p *Plan) ChangesDocuments() bool {
	return len(p.Documents) > 0 || p.retranslate || p.Refresh
}

func makePlan(docs []manifest.Document) (*Plan, error) {
	sorted, err := manifest.NewPlan(docs)
	return planFrom(sorted), err
}

func planFrom(sorted *manifest.Plan) *Plan {
	return &Plan{
		Endpoints: sorted.Endpoints, Secrets: sorted.Secrets, Staged: sorted.Staged, Documents: sorted.Documents,
		fleetSecrets: sorted.FleetSecrets, warnings: sorted.Warnings, notices: sorted.Notices,
	}
}

// ReadLivePlan makes a plan of files that may contain only one live type.
func ReadLivePlan(env *cli.Env, typeURL string, files []string) (*Plan, error) {
	docs, err := manifest.Reader{Stdin: env.In, Expand: manifest.Expand}.Read(files)
	if err != nil {
		return nil, err
	}
	p, err := makePlan(docs)
	return p, errors.Join(err, p.checkType(typeURL))
}

// checkType returns an error if there is a document of another type.
func (p *Plan) checkType(typeURL string) error {
	others := p.Staged
	for _, d := range p.Secrets {
		if typeURL != envoyfile.TypeSecret {
			others = append(others, d.Document)
		}
	}
	for _, d := range p.Endpoints {
		if typeURL != envoyfile.TypeEndpoints {
			others = append(others, d.Document)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return fmt.Errorf("%s is not a %s, the only type that this command accepts", others[0].Origin.Position(), typeURL[strings.LastIndexByte(typeURL, '.')+1:])
}

// services returns the services whose endpoints clusters use, by cluster, where the names differ.
func (p *Plan) services() map[string]string {
	out := map[string]string{}
	for _, d := range p.Staged {
		var m struct {
			Type string `json:"@type"`
			Name string `json:"name"`
			EDS  struct {
				Service string `json:"service_name"`
			} `json:"eds_cluster_config"`
		}
		// What has another form names no service here.
		if json.Unmarshal(d.Raw, &m) == nil && m.Type == envoyfile.TypeCluster && m.EDS.Service != "" {
			out[m.Name] = m.EDS.Service
		}
	}
	return out
}

// liveNames returns the names of the live documents, nil for none.
func (p *Plan) liveNames() *wire.LiveNames {
	if !p.hasLive() {
		return nil
	}
	out := &wire.LiveNames{}
	for _, e := range p.Endpoints {
		out.Endpoints = append(out.Endpoints, e.Name)
	}
	for _, s := range p.Secrets {
		out.Secrets = append(out.Secrets, s.Name)
	}
	return out
}

// messages returns the staged documents for a change set.
func (p *Plan) messages() []json.RawMessage {
	raw := make([]json.RawMessage, len(p.Staged))
	for i, d := range p.Staged {
		raw[i] = d.Raw
	}
	return raw
}

// origin is the [manifest.Locator] for the plan's change set.
func (p *Plan) origin(path string) (string, int) {
	if i, within, ok := manifest.CutItem(path, "upsert", len(p.Staged)); ok {
		return p.Staged[i].Origin.Locate(within)
	}
	if i, within, ok := manifest.CutItem(path, "documents", len(p.Documents)); ok {
		return p.Documents[i].Origin.Locate(within)
	}
	return path, 0
}

// RelocateError makes an API error refer to the files instead of the request. The error's detail may
// repeat the first path.
func RelocateError(err error, locate manifest.Locator) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || len(e.Errors) == 0 {
		return err
	}
	moved := *e
	if first := e.Errors[0].Path; first != "" {
		moved.Detail = strings.ReplaceAll(e.Detail, first+":", manifest.Position(locate(first))+":")
	}
	moved.Errors = manifest.Relocate(e.Errors, locate)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, &moved)
	}
	return &moved
}
