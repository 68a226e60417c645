package api

import (
	"bytes"
	"runtime"

	"github.com/org/envoy-control-plane/api/internal/turn"
)

// Estimated costs for package turn, in bytes of JSON.
const (
	// documentCost is the cost of validating or translating a Gateway API document.
	documentCost = 10 << 10
	// jsonPerProtoByte is the size of an Envoy message as JSON, relative to its stored size.
	jsonPerProtoByte = 4
)

// newTurns leaves half of the CPUs to other tenants and to xDS, and at least a third of the time
// limit to the request itself.
func newTurns(cfg Config) *turn.Scheduler {
	return turn.NewScheduler(max(1, runtime.GOMAXPROCS(0)/2), cfg.RequestLimit/3)
}

// charge announces work, and waits for the tenant's turn if the request has become expensive.
func (c *call) charge(cost int) { c.turn.Charge(c.ctx, cost) }

// chargeBody announces the decoding of a JSON or YAML body.
func (c *call) chargeBody(raw []byte) {
	c.charge(len(raw) + documentCost*bytes.Count(raw, []byte("apiVersion")))
}

// chargeMessage announces the conversion of a stored Envoy message to JSON.
func (c *call) chargeMessage(stored []byte) { c.charge(jsonPerProtoByte * len(stored)) }

// reserve announces that a read decodes stored bytes, and waits if too many large reads are running.
func (c *call) reserve(size int) error { return c.turn.Reserve(c.ctx, size) }

// endTurn lets other expensive requests run. Call it before waiting for other nodes or requests.
func (c *call) endTurn() {
	c.payload.EndTurn()
	c.turn.End()
}
