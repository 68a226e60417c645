package resource

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/cncf/xds/go/udpa/annotations"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// resolver finds message types by URL. For an unknown type it returns a message of bytes, which protojson
// writes as {"@type", "value": base64}; wrap makes such a message.
type resolver struct {
	*protoregistry.Types
}

// known returns the type of a URL.
func (r resolver) known(url string) (protoreflect.MessageType, bool) {
	mt, err := r.Types.FindMessageByURL(url)
	return mt, err == nil
}

// resource returns the URL of a resource's type with the usual prefix, because other code compares
// URLs.
func (r resolver) resource(url string) (string, error) {
	mt, ok := r.known(url)
	if !ok {
		return "", errors.New(r.suggest(url[strings.LastIndexByte(url, '/')+1:]))
	}
	name := string(mt.Descriptor().FullName())
	switch {
	case strings.HasPrefix(name, "envoy.admin."), strings.HasPrefix(name, "envoy.config.bootstrap."):
		return "", errors.New(envoyfile.Foreign([]byte(`{"@type": "` + fsm.TypePrefix + name + `"}`)))
	case wellKnown(mt.Descriptor()) != "", !fsm.IsServed(fsm.TypePrefix + name):
		return "", fmt.Errorf("%s is not a resource type", name)
	}
	return fsm.TypePrefix + name, nil
}

// typeURLFits reports whether Envoy accepts a type URL: a prefix, a slash and a name.
func typeURLFits(url string) bool {
	slash := strings.LastIndexByte(url, '/')
	return slash >= 0 && len(url) <= maxNameBytes && protoreflect.FullName(url[slash+1:]).IsValid()
}

// FindMessageByURL implements the resolver of protojson.
func (r resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if mt, ok := r.known(url); ok {
		return mt, nil
	}
	return (&wrapperspb.BytesValue{}).ProtoReflect().Type(), nil
}

// wrap replaces the bytes in an Any of an unknown type by such a message.
func wrap(a *anypb.Any) error {
	raw, err := proto.Marshal(wrapperspb.Bytes(a.Value))
	a.Value = raw
	return err
}

// rewrite applies f to every Any of an unknown type, at any depth, and reports whether there was one.
func (r resolver) rewrite(m protoreflect.Message, depth int, f func(*anypb.Any) error) (changed bool, err error) {
	if depth > maxDepth {
		return false, fmt.Errorf("nested deeper than %d levels", maxDepth)
	}
	if a, ok := m.Interface().(*anypb.Any); ok {
		return r.rewriteAny(a, depth, f)
	}
	eachMessage(m, func(_ []step, sub protoreflect.Message) {
		if err == nil {
			var c bool
			c, err = r.rewrite(sub, depth+1, f)
			changed = changed || c
		}
	})
	return changed, err
}

func (r resolver) rewriteAny(a *anypb.Any, depth int, f func(*anypb.Any) error) (bool, error) {
	if a.TypeUrl == "" {
		return false, nil
	}
	mt, ok := r.known(a.TypeUrl)
	if !ok {
		return true, f(a)
	}
	inner := mt.New()
	if err := proto.Unmarshal(a.Value, inner.Interface()); err != nil {
		return false, err
	}
	changed, err := r.rewrite(inner, depth+1, f)
	if err != nil || !changed {
		return false, err
	}
	a.Value, err = marshal(inner)
	return true, err
}

// render returns stored bytes as JSON.
func (r resolver) render(typeURL string, body []byte) ([]byte, error) {
	mt, known := r.known(typeURL)
	if !known {
		return json.Marshal(map[string]any{keyType: typeURL, keyValue: body})
	}
	m := mt.New()
	if err := proto.Unmarshal(body, m.Interface()); err != nil {
		return nil, err
	}
	if bytes.IndexByte(body, '/') >= 0 { // every type URL has a slash, so there may be an Any
		if _, err := r.rewrite(m, 1, wrap); err != nil {
			return nil, err
		}
	}
	raw, err := protojson.MarshalOptions{UseProtoNames: true, Resolver: r}.Marshal(m.Interface())
	if err != nil {
		return nil, err
	}
	return typed(typeURL, raw)
}

// typed adds the @type to a JSON object, as its first key.
func typed(typeURL string, object []byte) ([]byte, error) {
	quoted, err := json.Marshal(typeURL)
	if err != nil {
		return nil, err
	}
	fields := bytes.TrimLeft(bytes.TrimSpace(object)[1:], " ")
	out := make([]byte, 0, len(object)+len(quoted)+len(`{"@type":,`))
	out = fmt.Appendf(out, `{%q:%s`, keyType, quoted)
	if fields[0] != '}' {
		out = append(out, ',')
	}
	return append(out, fields...), nil
}

// isEnvoys reports whether a type's name belongs to Envoy.
func isEnvoys(name string) bool {
	for _, own := range [...]string{"envoy.", "xds.", "udpa.", "google.protobuf."} {
		if strings.HasPrefix(name, own) {
			return true
		}
	}
	return false
}

// suggest returns the message for an unknown type. If the name belongs to Envoy, it names the closest
// known type.
func (r resolver) suggest(name string) string {
	if !isEnvoys(name) || len(name) > maxNameBytes {
		return fmt.Sprintf("type %q is unknown to this build", cut(name))
	}
	old := strings.Contains(name, ".v2")
	closest, most := "", 0
	r.RangeMessages(func(mt protoreflect.MessageType) bool {
		candidate := string(mt.Descriptor().FullName())
		same := likeness(name, candidate)
		if old && replaces(mt.Descriptor(), name) {
			same = len(name) + 1
		}
		if same > most || same == most && candidate < closest {
			closest, most = candidate, same
		}
		return true
	})
	if old {
		return fmt.Sprintf("%q belongs to the v2 API, which Envoy dropped in 1.18; the closest v3 type is %s", cut(name), closest)
	}
	return fmt.Sprintf("type %q is unknown to this build; the closest match is %s", cut(name), closest)
}

// replaces reports whether a v3 message has replaced the message with a name.
func replaces(md protoreflect.MessageDescriptor, name string) bool {
	before, _ := proto.GetExtension(md.Options(), annotations.E_Versioning).(*annotations.VersioningAnnotation)
	return before.GetPreviousMessageType() == name
}

// likeness counts the equal letters at the beginning and at the end of two names.
func likeness(a, b string) int {
	n, same := min(len(a), len(b)), 0
	for same < n && a[same] == b[same] {
		same++
	}
	for end := 1; same < n && a[len(a)-end] == b[len(b)-end]; end++ {
		same++
	}
	return same
}
