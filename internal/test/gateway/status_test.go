package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// checkStatus compares the status of the fleet's documents with lines such as
//
//	Gateway/edge       Accepted=True listenerSets=1
//	Gateway/edge#http  ResolvedRefs=False/InvalidRouteKinds routes=0 kinds=HTTPRoute !Conflicted=True
//	HTTPRoute/team/x#0 Accepted=False/NoMatchingParent
//
// After "#" comes the name of a listener, or the index of a parent or ancestor. The namespace
// "default" is omitted, the reason of a condition is optional, and "!" negates.
func (f *fleet) checkStatus(t *testing.T, want string) {
	t.Helper()
	if want == "" {
		return
	}
	got := f.status(t)
	for line := range strings.Lines(strings.TrimSpace(want)) {
		fields := strings.Fields(line)
		subject := fields[0]
		for _, field := range fields[1:] {
			fact, negated := strings.CutPrefix(field, "!")
			found := slices.ContainsFunc(got[subject], func(s string) bool { return s == fact || strings.HasPrefix(s, fact+"/") })
			if found == negated {
				t.Errorf("status of %s is %v, want %s", subject, got[subject], field)
			}
		}
	}
}

// status returns the facts of [fleet.checkStatus] by subject.
func (f *fleet) status(t *testing.T) map[string][]string {
	t.Helper()
	facts := map[string][]string{}
	for raw, err := range api.Documents(t.Context(), f.name, 0) {
		var document struct {
			Kind     string
			Metadata metav1.ObjectMeta
			Status   struct {
				gatewayv1.GatewayStatus
				Parents, Ancestors []struct{ Conditions []metav1.Condition }
			}
		}
		if err == nil {
			err = json.Unmarshal(raw, &document)
		}
		if err != nil {
			t.Fatal(err)
		}
		id := document.Kind + "/" + strings.TrimPrefix(document.Metadata.Namespace+"/", "default/") + document.Metadata.Name
		add := func(subject string, conditions []metav1.Condition, more ...string) {
			for _, c := range conditions {
				facts[subject] = append(facts[subject], fmt.Sprintf("%s=%s/%s", c.Type, c.Status, c.Reason))
			}
			facts[subject] = append(facts[subject], more...)
		}
		status := document.Status
		parents := slices.Concat(status.Parents, status.Ancestors)
		add(id, status.Conditions, fmt.Sprint("parents=", len(parents)))
		if status.AttachedListenerSets != nil {
			add(id, nil, fmt.Sprint("listenerSets=", *status.AttachedListenerSets))
		}
		for _, l := range status.Listeners {
			var kinds []string
			for _, k := range l.SupportedKinds {
				kinds = append(kinds, string(k.Kind))
			}
			slices.Sort(kinds)
			add(id+"#"+string(l.Name), l.Conditions, fmt.Sprint("routes=", l.AttachedRoutes), "kinds="+strings.Join(kinds, ","))
		}
		for i, parent := range parents {
			add(fmt.Sprint(id, "#", i), parent.Conditions)
		}
	}
	return facts
}
