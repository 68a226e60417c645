package resource

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// untyped reports an extension whose configuration has no @type. Envoy takes such a message only where it may leave the
// extension out.
func (r *reader) untyped(md protoreflect.MessageDescriptor, v value) {
	if !envoyfile.NamesExtension(string(md.FullName())) {
		return
	}
	name, config := "", step{"typed_config", aField}
	for key, e := range v.members() {
		f := fieldOf(md, key)
		if f == nil {
			return // that is the mistake
		}
		if e.kind() == 'n' {
			continue // as if it were missing
		}
		switch f.Name() {
		case "name":
			name, _ = e.text()
		case "typed_config":
			if _, typed := e.member(keyType); typed || e.kind() != '{' {
				return
			}
		case "config_discovery":
			return
		case "is_optional":
			if optional, ok := scalar(f, e); ok && optional.Bool() {
				return
			}
		}
	}
	hint := envoyfile.Untyped(string(md.FullName()), name, r.inCluster)
	if name == "" || hint == "" {
		return
	}
	r.at.enter(config)
	r.failType("%s", hint)
	r.leaveOut()
	r.at.leave()
}
