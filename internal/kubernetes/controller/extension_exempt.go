package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Earlier releases served routes without their EnvoyExtensionPolicies, and an upgrade must not take those
// routes down. So the first plan for a fleet records each such pair of a route and a policy in the fleet's
// labels. After that, pairs are only removed.

const (
	// labelExempt, followed by a number, has the keys of exempt pairs. Only a fleet from an earlier release
	// lacks the label with the number 0.
	labelExempt = kinds.OwnPrefix + "served-without-"
	// noExemptions is its value if there are none.
	noExemptions = "none"

	exemptKeyLength = 8
	keysPerLabel    = maxLabelValue / (exemptKeyLength + 1)
	// maxExemptLabels leaves room for held changes. If the pairs need more, only their policies are recorded,
	// and each exempts every route that is being served.
	maxExemptLabels = 16

	reasonServedWithoutPolicy = "ServedWithoutPolicy"
)

// exemptPair has the IDs of a policy and of a route or Ingress. Without the latter, it stands for the policy.
type exemptPair struct{ policy, route string }

func (p exemptPair) key() string { return hash([]byte(p.policy), []byte(p.route))[:exemptKeyLength] }

// exemptions decides which pairs stay served in one plan.
type exemptions struct {
	// recorded is the result of [readExemptions].
	recorded map[string]bool
	used     map[exemptPair]bool
}

// readExemptions returns the keys in a fleet's labels, or nil if the fleet is from an earlier release.
func readExemptions(labels map[string]string) map[string]bool {
	if _, set := labels[labelExempt+"0"]; !set {
		return nil
	}
	keys := map[string]bool{}
	for i := range maxExemptLabels {
		for key := range strings.FieldsSeq(labels[labelExempt+strconv.Itoa(i)]) {
			keys[key] = true
		}
	}
	return keys
}

// exempts reports whether a route or Ingress stays served without a policy. served is its previous version, or nil.
func (e *exemptions) exempts(policy, o, served *object) bool {
	pair := exemptPair{policy.id, o.id}
	isServed := served != nil && !isClosed(served) && ingressOf(served).Annotations[policyapi.AnnotationInvalid] == ""
	coversAll := e.recorded == nil || e.recorded[exemptPair{policy: policy.id}.key()]
	exempt := e.recorded[pair.key()] || coversAll && isServed
	if !exempt {
		return false
	}
	if e.used == nil {
		e.used = map[exemptPair]bool{}
	}
	e.used[pair] = true
	return true
}

// recordExemptions writes the exemptions of the plan to the fleet's labels.
func (f *fleet) recordExemptions(labels map[string]string) {
	v := f.plan.view
	// While the policies cannot be listed, they would all seem to have been deleted.
	unknown := slices.Contains(v.unlisted, kindExtensionPolicy)
	if unknown && (v.extensions.recorded != nil || !f.objects[kindExtensionPolicy].undefined.Load()) {
		return
	}
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, labelExempt) })
	room := max(1, min(maxExemptLabels, maxLabels-len(labels))) * keysPerLabel
	keys := map[string]bool{}
	for pair := range v.extensions.used {
		if len(v.extensions.used) > room {
			pair.route = ""
		}
		keys[pair.key()] = true
	}
	sorted := slices.Sorted(maps.Keys(keys))
	labels[labelExempt+"0"] = noExemptions
	for i, chunk := range slices.Collect(slices.Chunk(sorted[:min(len(sorted), room)], keysPerLabel)) {
		labels[labelExempt+strconv.Itoa(i)] = strings.Join(chunk, " ")
	}
}

// reportExemptions updates the metric, and tells the owner of the Gateway when the pairs change.
func (f *fleet) reportExemptions() {
	var pairs []string
	for pair := range f.plan.view.extensions.used {
		pairs = append(pairs, pair.route+" without "+pair.policy)
	}
	f.metrics.skippedExtensions.WithLabelValues(f.name).Set(float64(len(pairs)))
	summary := summarize(pairs)
	if summary != f.reportedExemptions && summary != "" {
		f.Log.Warn("routes are served without their extensions", "fleet", f.name, "routes", summary)
		f.recorder.Event(f.plan.gateway.reference(), corev1.EventTypeWarning, reasonServedWithoutPolicy, fmt.Sprintf(
			"The Gateway still serves %s, as before the upgrade; replace each policy, or list its name in the annotation %s",
			summary, kinds.AnnotationIgnore))
	}
	f.reportedExemptions = summary
}
