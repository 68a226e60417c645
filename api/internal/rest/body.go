package rest

import (
	"errors"
	"regexp"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

// Body returns the request body as JSON, or nil if there is none.
func (c *Call) Body() ([]byte, error) { return c.Payload.Read(c.Ctx, c.chargeBody) }

// AddLineNumbers adds line numbers to errors in a YAML body.
func (c *Call) AddLineNumbers(errs []wire.FieldError) []wire.FieldError {
	return c.Payload.Locate(c.Ctx, errs)
}

// DecodeBody decodes a whole request body into a type of package wire.
func DecodeBody(raw []byte, to any) *decode.Decoder { return decode.Into("", raw, to) }

// brokenAt is where a body is broken, as the refusal says it.
var brokenAt = regexp.MustCompile(`^(yaml: )?(line \d+)`)

// RedactSyntaxError removes the cause from a YAML syntax error, because it may quote the body.
func RedactSyntaxError(err error) error {
	p, ok := errors.AsType[*wire.Problem](err)
	if !ok || p.Code != wire.CodeMalformedYAML {
		return err
	}
	if at := brokenAt.FindStringSubmatch(p.Detail); at != nil {
		return problem.New(p.Code, "%s: the request body cannot be parsed", at[2])
	}
	return problem.New(p.Code, "the request body cannot be parsed")
}
