package manifest

import (
	"cmp"
	"errors"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Plan sorts Envoy messages by how they are written. Endpoints and secrets reach the proxies
// immediately, and the staged resources become one revision.
type Plan struct {
	Endpoints, Secrets []Live
	Staged             []Document

	// The remaining fields are only set by [Input.Load].

	// Documents are Kubernetes objects, ordered by ID. They belong to the same revision as Staged.
	Documents []Document
	// FleetSecrets names the Secrets that were converted from Kubernetes objects.
	FleetSecrets map[string]bool
	// NeededSecrets and NeededEndpoints are those that Documents refer to.
	NeededSecrets, NeededEndpoints []Dependency
	// Warnings and Notices are about parts of the input that are not applied.
	Warnings, Notices []wire.FieldError
}

// Live is a ClusterLoadAssignment or a Secret.
type Live struct {
	Name string
	Document
}

// liveTypes holds the words for error messages about each live type.
var liveTypes = map[string]struct{ what, message, nameField string }{
	envoyfile.TypeEndpoints: {"the endpoints of", "ClusterLoadAssignment", "cluster_name"},
	envoyfile.TypeSecret:    {"the secret", "Secret", "name"},
}

// NewPlan returns the plan for the results of [Expand].
func NewPlan(docs []Document) (*Plan, error) {
	p := &Plan{}
	var errs []error
	seen := map[[2]string]Origin{}
	for _, d := range docs {
		typeURL, name, err := identify(d)
		key := [2]string{typeURL, name}
		switch first, duplicate := seen[key]; {
		case err != nil:
			errs = append(errs, err)
		case typeURL == "":
			p.Staged = append(p.Staged, d)
		case duplicate:
			errs = append(errs, d.Origin.Errorf("%s already defines %s %q", first.Position(), liveTypes[typeURL].what, name))
		case typeURL == envoyfile.TypeSecret:
			p.Secrets, seen[key] = append(p.Secrets, Live{name, d}), d.Origin
		default:
			p.Endpoints, seen[key] = append(p.Endpoints, Live{name, d}), d.Origin
		}
	}
	return p, errors.Join(errs...)
}

// identify returns the type and name of a live document. Both are empty for a staged one.
func identify(d Document) (typeURL, name string, err error) {
	e := open(d.Raw)
	if e == nil {
		return "", "", d.Origin.Errorf("expected an object")
	}
	if inner := open(e.Resource); inner != nil && (e.Type == WrapperType || e.Type == "") {
		if t, ok := liveTypes[inner.Type]; ok {
			return "", "", d.Origin.Errorf("a %s must not be wrapped in a discovery Resource", t.message)
		}
	}
	t, ok := liveTypes[e.Type]
	if !ok {
		return "", "", nil
	}
	if name = cmp.Or(e.ClusterName, e.ClusterNameCamel); e.Type == envoyfile.TypeSecret {
		name = e.Name
	}
	if name == "" {
		return "", "", d.Origin.Errorf("the %s has no %s", t.message, t.nameField)
	}
	return e.Type, name, nil
}

// Locate is the [Locator] for a change set with the staged resources and the documents.
func (p *Plan) Locate(path string) (location string, line int) {
	if i, within, ok := CutItem(path, "upsert", len(p.Staged)); ok {
		return p.Staged[i].Origin.Locate(within)
	}
	if i, within, ok := CutItem(path, "documents", len(p.Documents)); ok {
		return p.Documents[i].Origin.Locate(within)
	}
	return path, 0
}
