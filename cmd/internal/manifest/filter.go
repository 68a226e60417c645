package manifest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// filter returns the objects to store as documents, and the Secrets to store as secrets.
//
// Services, Namespaces and CA ConfigMaps are kept even if nothing in the input uses them: a stored
// route may, and --prune would otherwise delete them from an export that is applied again.
func (l *loader) filter() (documents, secrets []*object) {
	kustomizations := findKustomizations(l.objects)
	traceKustomizations(kustomizations, l.objects)
	var objects, unsupported []*object
	for _, o := range l.objects {
		switch {
		case l.skips(o) && o.mayControlAccess():
			l.notices = append(l.notices, o.Origin.finding("",
				"skipped this %s, which may control access; new routes may be served without it", o.kind))
		case l.skips(o), slices.ContainsFunc(kustomizations, func(k kustomization) bool { return k.isPatch(o) }):
		case o.companion, o.is(kindEncrypted):
			l.skipped[o.kind]++
		case l.ok(o.checkType()):
			objects = append(objects, o)
		}
	}
	objects = l.takeIngresses(objects)
	var selected map[string]bool
	stored, err := l.storedTargets(objects)
	if err == nil && l.Gateway != "" {
		selected, stored, err = l.selectForGateway(objects, stored)
	}
	if !l.ok(err) {
		return nil, nil
	}
	includes := func(id string) bool { return selected == nil || selected[id] }
	for _, o := range objects {
		switch {
		case o.isDocument():
			if includes(o.id()) {
				documents, l.notices = append(documents, o), append(l.notices, o.certManagerNotices()...)
			}
		case o.secretName() != "":
			secrets = append(secrets, o)
		case o.is("EndpointSlice"):
			service := o.child("metadata").child("labels").text("kubernetes.io/service-name")
			if includes(wire.DocumentID("Service", o.namespace, service)) {
				l.warnings = append(l.warnings, o.Origin.finding("", `an EndpointSlice has no effect: use "ecpctl endpoints put", `+
					`"ecpctl sources", or the annotation %s on the Service`, kinds.AnnotationAddresses))
			}
		default:
			unsupported = append(unsupported, o)
		}
	}
	scope := newPolicyScope(includes, slices.Concat(documents, stored), l.objects)
	for _, o := range unsupported {
		if l.ok(l.checkUnsupported(scope, o)) {
			l.skipped[o.kind]++
		}
	}
	for _, o := range documents {
		if o.is(policyTargetKinds()...) {
			l.ok(l.checkAnnotations(o))
			o.dropIgnoredPolicies()
		}
	}
	secrets = l.selectSecrets(secrets, documents)
	l.warnings = append(l.warnings, l.omittedFiles(slices.Concat(documents, secrets))...)
	for _, k := range kustomizations {
		if !l.skips(k.object) {
			warnings, err := k.check(slices.Concat(documents, secrets), l.read)
			l.warnings = append(l.warnings, warnings...)
			l.ok(err)
		}
	}
	return documents, secrets
}

// skips reports whether --skip-kind names an object's kind, with or without its API group.
func (l *loader) skips(o *object) bool {
	return slices.ContainsFunc(l.SkipKinds, func(kind string) bool {
		return strings.EqualFold(kind, o.kind) || strings.EqualFold(kind, o.text("kind")+"."+o.group)
	})
}

// mayControlAccess reports whether an object is of one of Envoy Gateway's kinds that can refuse requests.
func (o *object) mayControlAccess() bool {
	spec := o.child("spec")
	return o.group == kinds.EnvoyGatewayGroup && (o.is(policyapi.KindSecurityPolicy, policyapi.KindExtensionPolicy, "EnvoyPatchPolicy") ||
		spec["clientIPDetection"] != nil || spec.child("tls")["clientValidation"] != nil)
}

// selectSecrets returns the Secrets to write. An application's directory often has others, such
// as the certificate of a webhook, whose private keys the control plane has no need for. Input
// without listeners and routes is different: its purpose is to store the Secrets.
func (l *loader) selectSecrets(candidates, documents []*object) (secrets []*object) {
	referenced, required := map[string]bool{}, map[string]bool{}
	needed, _ := dependencies(documents)
	for _, secret := range needed {
		referenced[secret.Name] = true
		required[secret.Name] = required[secret.Name] || !secret.Optional
	}
	onlyUsed := l.Gateway != "" || l.ingressesEnabled || slices.ContainsFunc(documents, func(o *object) bool {
		return o.hasRole(kinds.Parent, kinds.Route)
	})
	var unused []string
	keys := neededKeys(documents)
	for _, o := range candidates {
		switch name, why := o.secretName(), o.whyUnusable(keys[o.secretName()]); {
		case o.isCertificate():
			if referenced[name] || l.Gateway == "" {
				l.notices = append(l.notices, o.certManagerNotices()...)
			}
		case referenced[name] && !required[name] && o.isGenericCertificate(): // only Ingresses refer to it
			secrets = append(secrets, o)
		case o.providesCA && !referenced[name] && (why != "" || !l.usedElsewhere(name)):
		case why != "" && !referenced[name] && l.isOpaqueInUse(o):
			// Skipping it silently would keep a revoked password working.
			l.notices = append(l.notices, o.Origin.finding("", "skipped this Secret, because no SecurityPolicy or Ingress in the input refers to it; "+
				"apply them together, or run: ecpctl secrets put %s --from-file KEY=FILE", wire.ShellWord(name)))
		case why != "" && (referenced[name] || len(l.resources)+len(documents) == 0):
			l.notices = append(l.notices, o.Origin.finding("",
				"skipped this %s, because %s; to store the secret, run: ecpctl secrets put %s %s",
				o.kind, why, wire.ShellWord(name), putFlags(keys[name])))
		case why != "":
			l.skipped[o.kind]++
		case referenced[name] || !onlyUsed || l.usedElsewhere(name):
			secrets = append(secrets, o)
		case l.Gateway == "":
			unused = append(unused, name)
		}
	}
	if unused != nil {
		l.notef("skipped TLS Secrets that nothing refers to: %s; to store one anyway, apply it separately", strings.Join(unused, ", "))
	}
	return secrets
}

// usedElsewhere reports whether the fleet or an Envoy resource in the input refers to a secret.
func (l *loader) usedElsewhere(name string) bool {
	for _, d := range l.resources {
		hasSDS := bytes.Contains(d.Raw, []byte(`"sds_config"`)) || bytes.Contains(d.Raw, []byte(`"sdsConfig"`))
		if hasSDS && bytes.Contains(d.Raw, []byte(strconv.Quote(name))) {
			return true
		}
	}
	if l.FleetUses == nil || len(l.errs) > 0 {
		return false
	}
	used, err := l.FleetUses(name)
	return l.ok(err) && used
}

// isOpaqueInUse reports whether the fleet uses a secret with the name of an Opaque Secret. It only decides
// about a notice, so a failed lookup must not fail the command.
func (l *loader) isOpaqueInUse(o *object) bool {
	if !o.is("Secret") || !o.mayHavePasswords() || l.FleetUses == nil {
		return false
	}
	used, _ := l.FleetUses(o.secretName())
	return used
}

// mayHavePasswords reports whether a Secret is Opaque, or of a similar type with an htpasswd file.
func (o *object) mayHavePasswords() bool {
	file, _, _ := o.secretValue(o.keyInFile(credentials.PasswordsKey))
	return cmp.Or(o.text("type"), "Opaque") == "Opaque" || file != "" && kinds.IsGenericSecret(o.text("type"))
}

// reportSkipped reports the parts of the input that are not applied.
func (l *loader) reportSkipped(usable bool) {
	hasObjects := slices.ContainsFunc(l.objects, func(o *object) bool { return o.text("kind") != "" })
	if hasObjects && !l.Recursive {
		l.noteSubdirectories()
	}
	var counts []string
	for _, kind := range slices.Sorted(maps.Keys(l.skipped)) {
		counts = append(counts, fmt.Sprintf("%s (%d)", kind, l.skipped[kind]))
	}
	if hasObjects && counts != nil {
		l.notef("skipped objects that do not configure proxies: %s%s", strings.Join(counts, ", "), l.ingressHint())
	}
	if hasObjects && (usable || len(l.errs) > 0) {
		return
	}
	// Without usable Kubernetes objects, the files may be meant for Envoy, so report them as such.
	for _, o := range l.objects {
		// Of the Kubernetes objects, only a ConfigMap may hold Envoy configuration.
		if !l.skips(o) && (!hasObjects || !o.companion && (o.kind == "ConfigMap" || o.text("apiVersion") == "")) {
			_, err := Expand(o.Document)
			l.ok(err)
		}
	}
	if !usable && (hasObjects || len(l.errs) == 0) {
		l.ok(errors.New("found nothing to apply: the input has no Envoy resources, Gateway API objects or TLS Secrets"))
	}
}

// noteSubdirectories points out the files that are only read with -R.
func (l *loader) noteSubdirectories() {
	for _, path := range l.Paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			continue
		}
		top, _ := Reader{}.list(path) // these files have been read
		all, _ := Reader{Recursive: true}.list(path)
		if len(all) > len(top) {
			l.notef("the files in the subdirectories of %s were not read; add -R to include them", path)
		}
	}
}
