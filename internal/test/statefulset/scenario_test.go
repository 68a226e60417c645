//go:build full

package statefulset

import (
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// scenario is an event that the set must survive.
type scenario struct {
	name string
	// majority says that a majority of the voters keeps running.
	majority bool
	do       func(w *world)
}

func (w *world) run(scenarios ...scenario) {
	for _, s := range scenarios {
		if !w.t.Failed() {
			w.during(s.name, s.majority, func() { s.do(w) })
		}
	}
}

// runInSoak runs scenarios only in `make soak`, or with ECP_SOAK=1. It is for slow ones whose
// subject another test covers.
func (w *world) runInSoak(scenarios ...scenario) {
	if short.Soaking() {
		w.run(scenarios...)
	}
}

// update changes an annotation of the pods, from an ordinal on.
func (w *world) update(partition int) {
	template := w.set.wanted().DeepCopy()
	if template.Annotations == nil {
		template.Annotations = map[string]string{}
	}
	template.Annotations["updated"] = strconv.FormatInt(time.Now().UnixNano(), 10)
	w.set.roll(template, partition)
}

func killAll(w *world) {
	for _, p := range w.set.all() {
		p.remove(0)
	}
	time.Sleep(time.Second) // until the controller has noticed
}
