//go:build full

package statefulset

import (
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/internal/test/namespace"
)

// unnoticed is the time until Kubernetes notices that a machine is lost. By
// default, services stop sending requests there after 40 s, and the pod starts
// elsewhere five minutes later.
const unnoticed = 15 * time.Second

// vanish simulates the loss of the pod's machine: the machine sends nothing any
// more, and does not close its connections. Kubernetes has not noticed yet.
func (p *pod) vanish() error {
	p.set.trace.Note("%s (%s): its machine vanishes", p.name, p.ip)
	err := p.set.bridge.Tell(p.ip, namespace.Nowhere)
	for _, other := range p.set.all() {
		if other != p && err == nil {
			err = other.host.Tell(p.ip, namespace.Nowhere)
		}
	}
	if err != nil {
		return fmt.Errorf("cut off %s: %w", p.name, err)
	}
	close(p.lost)
	return nil
}

// bury is the moment when Kubernetes gives up the pod of a lost machine.
func (p *pod) bury() {
	p.mu.Lock()
	p.ending, p.since = true, time.Time{}
	p.mu.Unlock()
	close(p.buried)
	<-p.gone
}
