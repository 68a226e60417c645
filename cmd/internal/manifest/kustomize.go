package manifest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// A kustomization is never built. Its files are applied as they are, as by "kubectl apply -f", and
// this file reports where the result would differ from that of "kustomize build".

// kustomization is a kustomization.yaml, or a component.
type kustomization struct {
	*object
	patches []patch
}

func findKustomizations(objects []*object) (found []kustomization) {
	for _, o := range objects {
		if o.companion && o.is(kindKustomization) {
			k := kustomization{object: o}
			k.patches = k.findPatches()
			found = append(found, k)
		}
	}
	return found
}

// isPatch reports whether an object is only a fragment in one of the patch files.
func (k kustomization) isPatch(o *object) bool {
	return slices.ContainsFunc(k.patches, func(p patch) bool { return k.contains(p.file, o.Origin) })
}

func (k kustomization) dir() string { return filepath.Dir(k.Origin.file) }

// contains reports whether a path in the kustomization is the file of an origin, or a parent of it.
func (k kustomization) contains(path string, origin Origin) bool {
	rel, err := filepath.Rel(filepath.Join(k.dir(), path), origin.file)
	return path != "" && err == nil && filepath.IsLocal(rel)
}

// entries yields the files and directories that the kustomization includes, each after its field.
func (k kustomization) entries() iter.Seq2[string, string] {
	return func(yield func(field, path string) bool) {
		for _, list := range []string{"resources", "bases", "components"} {
			for i, item := range k.list(list) {
				if path, _ := item.(string); !yield(fmt.Sprintf("%s[%d]", list, i), path) {
					return
				}
			}
		}
	}
}

func (k kustomization) advice() string {
	return fmt.Sprintf(`use the output of "kustomize build %s" with -f -, or add --skip-kind Kustomization to ignore this`,
		wire.ShellWord(k.dir()))
}

// patch is an entry in one of the lists of patches.
type patch struct {
	path, file string
	// kinds are those of the patched objects. Each is a regular expression, as in a target.
	kinds []string
}

// kindField finds the kinds in the text of a strategic merge patch.
var kindField = regexp.MustCompile(`(?m)(?:^|[{,]\s*)"?kind"?:\s*["']?(\w+)`)

func (k kustomization) findPatches() (patches []patch) {
	for _, list := range []string{"patches", "patchesStrategicMerge", "patchesJson6902"} {
		for i, item := range k.list(list) {
			entry := asFields(item)
			p, text := patch{path: fmt.Sprintf("%s[%d]", list, i), file: entry.text("path")}, entry.text("patch")
			if fileOrText, ok := item.(string); ok {
				p.file, text = fileOrText, fileOrText
			}
			// The file may be in a subdirectory that is not part of the input.
			if content, err := inputfile.ReadDocuments(filepath.Join(k.dir(), p.file)); err == nil {
				text = string(content)
			}
			for _, found := range kindField.FindAllStringSubmatch(text, -1) {
				p.kinds = append(p.kinds, found[1])
			}
			if target := entry.child("target"); target != nil || p.kinds == nil {
				p.kinds = []string{cmp.Or(target.text("kind"), ".*")}
			}
			patches = append(patches, p)
		}
	}
	return patches
}

// affects reports whether the patch may change an object.
func (p patch) affects(o *object) bool {
	return slices.ContainsFunc(p.kinds, func(kind string) bool {
		matches, _ := regexp.MatchString("^(?:"+kind+")$", o.kind) // kustomize rejects an invalid one
		return matches
	})
}

// check compares the kustomization with the objects that are applied. read holds the origins of all
// documents in the input. A patch is an error, because it may change what a route exposes.
func (k kustomization) check(applied []*object, read []Origin) (warnings []wire.FieldError, _ error) {
	var members []*object
	for field, path := range k.entries() {
		if !slices.ContainsFunc(read, func(origin Origin) bool { return k.contains(path, origin) }) {
			warnings = append(warnings, k.Origin.finding(field, "%s is not part of the input: %s", path, k.advice()))
		}
		for _, o := range applied {
			if k.contains(path, o.Origin) {
				members = append(members, o)
			}
		}
	}
	if k.text("kind") == "Component" { // it modifies the resources of whatever includes it
		members = applied
	}
	for _, field := range []string{"namespace", "namePrefix", "nameSuffix", "replacements", "transformers", "helmCharts"} {
		changes := func(o *object) bool {
			return field != "namespace" || !o.is("Namespace") && o.namespace != k.text(field)
		}
		if k.fields[field] != nil && slices.ContainsFunc(members, changes) {
			warnings = append(warnings, k.Origin.finding(field, "this setting has no effect: %s", k.advice()))
		}
	}
	var errs []error
	for _, p := range k.patches {
		if i := slices.IndexFunc(members, p.affects); i >= 0 {
			errs = append(errs, k.errorf(p.path, "patches are not applied, and this one may change a %s: %s",
				members[i].kind, k.advice()))
		}
	}
	return warnings, errors.Join(errs...)
}

// Kinds for the files that accompany Kubernetes objects, but need not be objects themselves.
const (
	kindKustomization = "Kustomization"
	kindJSONPatch     = "JSON patch"
	kindHelmValues    = "Helm values"
)

// companionKind returns one of the kinds above, or "".
func (o *object) companionKind() string {
	name := strings.ToLower(filepath.Base(o.Origin.file))
	name = strings.TrimSuffix(name, filepath.Ext(name))
	var steps []fields
	switch {
	case o.group == "kustomize.config.k8s.io", name == "kustomization" && (o.kind == "" || o.is(kindKustomization)) && o.group == "":
		return kindKustomization
	case o.fields == nil && json.Unmarshal(o.Raw, &steps) == nil && len(steps) > 0 && steps[0].text("op") != "":
		return kindJSONPatch
	case o.text("apiVersion") == "" && (strings.HasPrefix(name, "values") || strings.HasSuffix(name, "values")):
		return kindHelmValues
	}
	return ""
}
