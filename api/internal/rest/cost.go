package rest

import "bytes"

// Estimated costs for package turn, in bytes of JSON.
const (
	// DocumentCost is the cost of validating or translating a Gateway API document.
	DocumentCost = 10 << 10
	// JSONPerProtoByte is the size of an Envoy message as JSON, relative to its stored size.
	JSONPerProtoByte = 4
)

// Charge announces work, and waits for the tenant's turn if the request has become expensive.
func (c *Call) Charge(cost int) { c.Turn.Charge(c.Ctx, cost) }

// chargeBody announces the decoding of a JSON or YAML body.
func (c *Call) chargeBody(raw []byte) {
	c.Charge(len(raw) + DocumentCost*bytes.Count(raw, []byte("apiVersion")))
}

// ChargeMessage announces the conversion of a stored Envoy message to JSON.
func (c *Call) ChargeMessage(stored []byte) { c.Charge(JSONPerProtoByte * len(stored)) }

// Reserve announces that a read decodes stored bytes, and waits if too many large reads are running.
func (c *Call) Reserve(size int) error { return c.Turn.Reserve(c.Ctx, size) }

// EndTurn lets other expensive requests run. Call it before waiting for other nodes or requests.
func (c *Call) EndTurn() {
	c.Payload.EndTurn()
	c.Turn.End()
}
