package controller

import (
	"bytes"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const (
	kindExtensionPolicy = policyapi.KindExtensionPolicy
	kindPatchPolicy     = "EnvoyPatchPolicy"
	// policiesApplied is a condition of the targets of ignoredKinds. It is false or absent.
	policiesApplied         = kinds.OwnPrefix + "PoliciesApplied"
	reasonUnsupportedPolicy = "UnsupportedPolicy"
)

// ignoredKinds are Envoy Gateway's unsupported policies. They may control access, so their targets report them.
// An EnvoyExtensionPolicy also closes routes (extension.go).
var ignoredKinds = []string{kindExtensionPolicy, kindPatchPolicy}

// mayTarget reports whether a policy names or selects an object of its namespace. An invalid selector
// selects all objects of its kind.
func mayTarget(p, o *object) bool {
	names := func(ref policyapi.TargetRef) bool { return targetID(p, ref) == o.id }
	selects := func(s targetSelector) bool {
		selector, err := metav1.LabelSelectorAsSelector(&s.LabelSelector)
		return s.Kind == o.kind && (err != nil || selector.Matches(labels.Set(o.Labels)))
	}
	return p.Namespace == o.Namespace && (slices.ContainsFunc(policyOf(p).Refs(), names) || slices.ContainsFunc(policyOf(p).selectors, selects))
}

// queueTargets queues the status of each target of an ignored policy.
func (l *leader) queueTargets(p *object) {
	for _, kind := range kinds.Names(kinds.Parent, kinds.Route) {
		for _, o := range l.objects.list(kind) {
			if mayTarget(p, o) {
				l.statusQueue.Add(o.id)
			}
		}
	}
}

// withIgnoredPolicies adds a condition to those of an object if an ignored policy targets it.
func (l *leader) withIgnoredPolicies(o *object, conditions []metav1.Condition) []metav1.Condition {
	var ids []string
	for _, kind := range ignoredKinds {
		for _, p := range l.objects.indexed(kind, byParent, idOf(kindNamespace, "", o.Namespace)) {
			if mayTarget(p, o) {
				ids = append(ids, p.id)
			}
		}
	}
	if ids == nil {
		return conditions
	}
	message := summarize(ids) + " cannot be applied, because " + strings.Join(ignoredKinds, " and ") +
		" are not supported; for access control, use a SecurityPolicy"
	if !bytes.Contains(o.status, []byte(message)) {
		l.recorder.Event(o.reference(), corev1.EventTypeWarning, reasonUnsupportedPolicy, message)
	}
	return append(conditions, falseCondition(policiesApplied, reasonUnsupportedPolicy, message))
}

// warnIfUnwatched only logs a missing permission, because the ClusterRoles of earlier releases lack it.
func (l *leader) warnIfUnwatched() {
	for _, kind := range ignoredKinds {
		if l.objects[kind].forbidden.Load() {
			l.Log.Warn("cannot report unsupported policies on their targets, which are served without them; "+
				"let the controller list and watch them", "kind", kind)
		}
	}
}
