package manifest

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// identity is the namespace and name of an object, and the labels that kustomizations add to it.
type identity struct {
	namespace, name string
	labels          fields
	// dir is that of the kustomization whose build gives the object this identity, or "".
	dir string
}

// transform returns an identity as a kustomization changes it.
func (k kustomization) transform(id identity) identity {
	labels := fields{}
	maps.Copy(labels, id.labels)
	maps.Copy(labels, k.child("commonLabels"))
	for _, item := range k.list("labels") {
		maps.Copy(labels, asFields(item).child("pairs"))
	}
	return identity{cmp.Or(k.text("namespace"), id.namespace), k.text("namePrefix") + id.name + k.text("nameSuffix"), labels, k.dir()}
}

func absolute(path string) string {
	abs, _ := filepath.Abs(path) // without a working directory, no file has been read
	return abs
}

// traceKustomizations records the identities that objects would have after "kustomize build". An
// object that gets none, although it is in the directory of a kustomization, is marked as omitted.
func traceKustomizations(all []kustomization, objects []*object) {
	if all == nil {
		return
	}
	byDir, below := map[string]kustomization{}, map[string][]*object{}
	for _, k := range all {
		byDir[absolute(k.dir())] = k
	}
	for _, o := range objects {
		if o.Origin.file == stdinName {
			continue
		}
		for path := absolute(o.Origin.file); ; path = filepath.Dir(path) {
			below[path] = append(below[path], o)
			if k, ok := byDir[path]; ok {
				o.outermost = k.object
			}
			if path == filepath.Dir(path) {
				break
			}
		}
	}
	// outer has the kustomizations that include the path, from the inside out.
	var include func(path string, outer []kustomization)
	include = func(path string, outer []kustomization) {
		k, ok := byDir[path]
		if !ok {
			for _, o := range below[path] {
				id := o.identities[0]
				for _, k := range outer {
					id = k.transform(id)
				}
				o.identities = append(o.identities, id)
			}
			return
		}
		if slices.ContainsFunc(outer, func(x kustomization) bool { return x.object == k.object }) {
			return // kustomize rejects a cycle
		}
		for _, entry := range k.entries() {
			include(absolute(filepath.Join(k.dir(), entry)), append([]kustomization{k}, outer...))
		}
	}
	for _, k := range all {
		if k.outermost == k.object {
			include(absolute(k.dir()), nil)
		}
	}
}

// attachingBuild returns the directory of a kustomization whose build makes one of the object's
// references attach to a target, or "" if there is none.
func (o *object) attachingBuild(r reference, target *object) string {
	if r.relation == kinds.DependsOn || !target.is(r.kind) {
		return ""
	}
	attaches := func(from, to identity) bool {
		if r.local {
			r.namespace = from.namespace
		}
		if r.selector == nil || r.namespace != to.namespace {
			return r.namespace == to.namespace && (r.name == to.name || r.name == target.name)
		}
		labels := fields{}
		maps.Copy(labels, target.child("metadata").child("labels"))
		maps.Copy(labels, to.labels)
		return matchesSelector(labels, r.selector)
	}
	if attaches(o.identities[0], target.identities[0]) {
		return ""
	}
	for _, from := range o.identities {
		for _, to := range target.identities {
			if attaches(from, to) {
				return cmp.Or(from.dir, to.dir)
			}
		}
	}
	return ""
}

// omittedFiles returns a warning for each file that is applied although no kustomization lists it.
func (l *loader) omittedFiles(applied []*object) (warnings []wire.FieldError) {
	warned := map[string]bool{}
	for _, o := range applied {
		if k := o.outermost; k != nil && len(o.identities) == 1 && !l.skips(k) && !warned[o.Origin.file] {
			warned[o.Origin.file] = true
			warnings = append(warnings, o.Origin.finding("", "this file is applied, although %s does not include it: remove the file, %s",
				k.Origin.file, kustomization{object: k}.advice()))
		}
	}
	return warnings
}

// errKustomizedApart returns an error if two objects with the same ID would have different ones after
// "kustomize build".
func errKustomizedApart(first, second *object) error {
	for _, a := range first.identities[1:] {
		for _, b := range second.identities[1:] {
			if a.namespace != b.namespace || a.name != b.name {
				return second.errorf("", "%s already defines %s, because the namespaces and name prefixes of kustomizations "+
					`have no effect: use the output of "kustomize build %s" with -f -`,
					first.Origin.Position(), second.id(), wire.ShellWord(b.dir))
			}
		}
	}
	return nil
}
