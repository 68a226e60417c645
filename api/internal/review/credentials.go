package review

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// header is a header that a resource or a document sets.
type header struct{ name, value string }

// exposedCredentials finds new credentials in headers. Unlike secrets, revisions are not encrypted.
func (r *Review) exposedCredentials(ctx context.Context) ([]wire.FieldError, error) {
	var details []string
	for _, c := range r.changed {
		if ctx.Err() != nil {
			break
		}
		now := credentialsIn(r.to, c)
		if len(now) == 0 {
			continue
		}
		subject := c.GetName()
		if isServed(c) {
			subject = fmt.Sprintf("%s %q", fsm.ShortType(c.GetTypeUrl()), c.GetName())
		}
		old := credentialsIn(r.from, c)
		for h := range now {
			if !old[h] {
				details = append(details, fmt.Sprintf("the header %s of %s seems to contain a credential, which is stored unencrypted: "+
					`viewers, the archive and "ecpctl sites export" can see it`, h.name, subject))
			}
		}
	}
	slices.Sort(details)
	return list(wire.CodeCredentialExposed, slices.Compact(details), "further headers seem to contain a credential"), ctx.Err()
}

// credentialsIn returns the headers with credentials in one version of a document or a raw resource.
func credentialsIn(rev *fsm.Revision, c *fsmpb.Change) map[header]bool {
	res, exists := rev.Resource(c.GetTypeUrl(), c.GetName())
	if !exists {
		return nil
	}
	found := map[header]bool{}
	add := func(name, value string) {
		if site.IsCredentialHeader(name, value) {
			found[header{name, value}] = true
		}
	}
	switch {
	case c.GetTypeUrl() == fsm.TypeDocument && bytes.Contains(res.GetBody(), []byte("Header")):
		var object any
		raw, _ := translation.Object(res) // the translation has validated it
		_ = json.Unmarshal(raw, &object)
		visitSetHeaders("", object, add)
	case isServed(c) && !rev.IsGenerated(c.GetName()):
		visitMessages(res, func(_ protoreflect.Name, m proto.Message) {
			if h, ok := m.(*corev3.HeaderValue); ok {
				add(h.GetKey(), h.GetValue()+string(h.GetRawValue()))
			}
		})
	}
	return found
}

// visitSetHeaders visits the items of all header modifiers in the value of a JSON field.
func visitSetHeaders(field string, value any, visit func(name, value string)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			visitSetHeaders(field, item, visit)
		}
	case map[string]any:
		if field == "set" || field == "add" {
			name, _ := value["name"].(string)
			text, _ := value["value"].(string)
			visit(name, text)
		}
		for key, child := range value {
			visitSetHeaders(key, child, visit)
		}
	}
}
