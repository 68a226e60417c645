package gateway

import (
	"fmt"
	"slices"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// controllerName is the controller in the status of routes and policies.
const controllerName = kinds.OwnGroup + "/gateway"

// The condition types that several kinds share. Each is also the reason when it is true.
const (
	accepted     = "Accepted"
	resolvedRefs = "ResolvedRefs"
	programmed   = "Programmed"
)

// conditions holds the conditions of an object that differ from those of a healthy one.
type conditions []metav1.Condition

// set adds a condition, unless there is one of that type: the first cause is the one to fix.
func (c *conditions) set(typ string, status metav1.ConditionStatus, reason, message string) {
	if c.find(typ) == nil {
		*c = append(*c, metav1.Condition{Type: typ, Status: status, Reason: reason, Message: message})
	}
}

func (c conditions) find(typ string) *metav1.Condition {
	if i := slices.IndexFunc(c, func(x metav1.Condition) bool { return x.Type == typ }); i >= 0 {
		return &c[i]
	}
	return nil
}

// failed reports whether a condition is false.
func (c conditions) failed(typ string) bool {
	x := c.find(typ)
	return x != nil && x.Status == metav1.ConditionFalse
}

// complete returns the conditions for a status. The given types come first, and are true unless set.
func (c conditions) complete(types ...string) []metav1.Condition {
	var out conditions
	for _, typ := range types {
		if x := c.find(typ); x != nil {
			out = append(out, *x)
		}
		out.set(typ, metav1.ConditionTrue, typ, "")
	}
	for _, x := range c {
		out.set(x.Type, x.Status, x.Reason, x.Message)
	}
	for i := range out {
		out[i].LastTransitionTime = metav1.Unix(0, 0) // the field is required, and translation has no clock
	}
	return out
}

// field returns the location of a field below l.
func (l Location) field(name string) Location { return Location{l.Document, l.Path + "." + name} }

// item returns the location of an item of a list below l.
func (l Location) item(list string, i int) Location {
	return Location{l.Document, l.Path + "." + list + "[" + strconv.Itoa(i) + "]"}
}

func specOf(id string) Location { return Location{id, "spec"} }

// failure is the cause of a false condition.
type failure struct{ reason, detail string }

func failuref[Reason ~string](reason Reason, format string, args ...any) *failure {
	for i, arg := range args {
		switch arg := arg.(type) {
		case string:
			args[i] = shorten(arg)
		case error:
			args[i] = shorten(arg.Error())
		}
	}
	return &failure{string(reason), fmt.Sprintf(format, args...)}
}

// fail makes a condition false and reports the error.
func (b *builder) fail(c *conditions, typ string, at Location, f *failure) {
	c.set(typ, metav1.ConditionFalse, f.reason, at.Path+": "+f.detail)
	b.reportError(at, f)
}

func (b *builder) reportError(at Location, f *failure) {
	b.problems = append(b.problems, Problem{Location: at, Severity: Error, Reason: f.reason, Detail: f.detail})
}

// markInvalidating sets [Problem.Invalidates] in the errors from a position in b.problems onwards.
func (b *builder) markInvalidating(from int) {
	for i := from; i < len(b.problems); i++ {
		b.problems[i].Invalidates = b.problems[i].Severity == Error
	}
}

// advise reports a warning or a notice.
func (b *builder) advise(severity Severity, at Location, format string, args ...any) {
	b.problems = append(b.problems, Problem{Location: at, Severity: severity, Detail: fmt.Sprintf(format, args...)})
}
