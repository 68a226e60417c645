package resource

import (
	"context"
	"fmt"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	_ "github.com/org/envoy-control-plane/internal/envoy/resource/types" // registers all types
)

// Decoder checks and converts resources. The zero value is not ready; use
// New.
type Decoder struct {
	types    resolver
	suspects *suspects
}

// New returns a Decoder of all the types that this build knows.
func New() *Decoder {
	return &Decoder{types: resolver{protoregistry.GlobalTypes}, suspects: &suspects{}}
}

// Decode reads one item of a change set: a message with its @type, the Resource form of the xDS
// protocol (name, aliases, ttl, resource), or a virtual host with a route_config beside its fields.
// Every path begins with path. The notes are mistakes when the resource is nil, else warnings. If the
// context ends first, the resource is nil and the notes mean nothing.
func (d *Decoder) Decode(ctx context.Context, path string, raw []byte) (*fsmpb.Resource, []wire.FieldError) {
	ps := &problems{}
	value, ok := ps.parse(ctx, path, raw)
	if !ok {
		return nil, ps.all()
	}
	it := d.item(path, value, ps)
	if it == nil {
		return nil, ps.all()
	}
	res := d.resource(it, ps)
	if len(ps.list) > 0 || value.of.stopped {
		return nil, ps.all()
	}
	return res, ps.warnings
}

// read reads JSON, with or without its @type, into a message. It calls complete, and then checks the
// rules. It returns false when there are mistakes.
func (d *Decoder) read(ctx context.Context, m proto.Message, raw []byte, ps *problems, complete func()) bool {
	v, ok := ps.parse(ctx, "", raw)
	if !ok {
		return false
	}
	if given, ok := v.member(keyType); ok {
		url, _ := given.text()
		want := fsm.TypePrefix + string(m.ProtoReflect().Descriptor().FullName())
		if t, err := d.types.resource(url); err != nil || t != want {
			ps.add(keyType, wire.CodeUnknownType, "must be %s", want)
			return false
		}
	}
	r := d.reader("", ps)
	r.fields(m.ProtoReflect(), v, 0, keyType)
	complete()
	r.rules(m.ProtoReflect())
	return len(ps.list) == 0 && !v.of.stopped
}

// JSON returns a stored message as JSON with its @type. Whitespace may differ between builds. A type
// that this build does not know is {"@type", "value": base64}.
func (d *Decoder) JSON(typeURL string, body []byte) ([]byte, error) {
	raw, err := d.types.render(typeURL, body)
	if err != nil {
		return nil, fmt.Errorf("render %s: %w", typeURL, err)
	}
	return raw, nil
}

// Extract returns the references of a stored message and the addresses that it binds, as in the
// result of Decode.
func (d *Decoder) Extract(typeURL string, body []byte) (references []*fsmpb.Reference, bound []string, err error) {
	mt, known := d.types.known(typeURL)
	if !known {
		return nil, nil, fmt.Errorf("type %q is unknown to this build", cut(typeURL))
	}
	m := mt.New()
	if err := proto.Unmarshal(body, m.Interface()); err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", typeURL, err)
	}
	return d.references(m), binds(m), nil
}

// resource checks an item and returns the row for the state.
func (d *Decoder) resource(it *item, ps *problems) *fsmpb.Resource {
	switch it.typeURL {
	case fsm.TypeEndpoints, fsm.TypeSecret:
		ps.add(it.path, wire.CodeNotStaged, "%s cannot be part of a change set because resources of this type have no revisions: use the dedicated %s API instead",
			fsm.ShortType(it.typeURL), fsm.ShortType(it.typeURL))
		return nil
	}
	mt, _ := d.types.known(it.typeURL)
	if it.isBareExtension(mt.Descriptor()) {
		ps.add(it.namePath, wire.CodeInvalidName,
			`this is an extension's configuration, not a resource: put it in the typed_config field of a named resource whose @type is %s`, fsm.TypeExtension)
		return nil
	}
	m, r := mt.New(), d.reader(it.body, ps)
	r.inCluster = it.typeURL == fsm.TypeCluster
	r.fields(m, it.value, 0, it.apart...)
	r.rules(m)
	it.complete(m, ps)
	ps.name(it.namePath, it.name)
	if len(ps.list) > 0 {
		return nil
	}
	body, err := marshal(m)
	if err != nil {
		ps.add(it.path, wire.CodeInvalidResource, "%v", err)
		return nil
	}
	return &fsmpb.Resource{
		TypeUrl: it.typeURL, Name: it.name, Body: body, Aliases: it.aliases, TtlMs: it.ttl.Milliseconds(),
		Hash:       fsm.ResourceHash(body, it.aliases, it.ttl.Milliseconds()),
		References: d.references(m), Binds: binds(m),
	}
}

func marshal(m protoreflect.Message) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(m.Interface())
}

// DecodeEndpoints reads the ClusterLoadAssignment of a service, with or without its @type, and returns
// its bytes and their hash. An absent cluster_name becomes the service. The notes are mistakes when
// the hash is nil, else warnings. The context ends it as Decode.
func (d *Decoder) DecodeEndpoints(ctx context.Context, service string, raw []byte) (body, hash []byte, errs []wire.FieldError) {
	ps, m := &problems{}, &endpointv3.ClusterLoadAssignment{}
	if !d.read(ctx, m, raw, ps, func() {
		if m.ClusterName != "" && m.ClusterName != service {
			ps.add("cluster_name", wire.CodeInvalid, "must match the service name %q", service)
		}
		m.ClusterName = service
	}) {
		return nil, nil, ps.all()
	}
	body, err := marshal(m.ProtoReflect())
	if err != nil {
		ps.add("", wire.CodeInvalidResource, "%v", err)
		return nil, nil, ps.all()
	}
	return body, fsm.ResourceHash(body, nil, 0), ps.warnings
}
