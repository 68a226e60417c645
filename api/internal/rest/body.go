package api

import (
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
)

// body returns the request body as JSON, or nil if there is none.
func (c *call) body() ([]byte, error) { return c.payload.Read(c.ctx, c.chargeBody) }

// locate adds line numbers to errors in a YAML body.
func (c *call) locate(errs []wire.FieldError) []wire.FieldError { return c.payload.Locate(c.ctx, errs) }

// decoder converts a decoded body into a command. Its methods, which are defined next to their
// handlers, check the values and record every error.
type decoder struct{ *decode.Decoder }

// decodeBody decodes a whole request body into a type of package wire.
func decodeBody(raw []byte, to any) decoder { return decoder{decode.Into("", raw, to)} }
