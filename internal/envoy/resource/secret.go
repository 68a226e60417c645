package resource

import (
	"slices"
	"strings"
	"sync"

	"github.com/cncf/xds/go/udpa/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
	keyed "github.com/org/envoy-control-plane/internal/envoy/credentials"
)

const basicAuthUsers = "envoy.extensions.filters.http.basic_auth.v3.BasicAuth.users"

const privateKey = "PRIVATE KEY-----"

const (
	inlineRefusal = `inline secrets are not allowed: use "environment_variable: NAME" or "filename: PATH", ` +
		"which each Envoy reads locally"
	inlineTLSRefusal = inlineRefusal + `, or store the secret with "ecpctl secrets put" and reference it in an sds_secret_config`
	keyRefusal       = "private keys are not allowed in the configuration: remove the key"
	inlineWarning    = "this secret is stored and shown in plain text, like the rest of the configuration"
)

// secrets finds plain secrets in the fields of a message: sensitive fields with content, and private keys
// in any text. It refuses them where Envoy could read the secret from elsewhere. Where Envoy accepts only
// the secret itself, they are a warning.
//
// Sensitive maps of strings are ignored (the context that a route gives to ext_authz): people use them for
// names of routes.
func (r *reader) secrets(m protoreflect.Message) {
	if isDataSource(m.Descriptor()) { // other content is reported by the message above
		if heldBy(m, isPrivateKey) {
			r.refuse()
		}
		return
	}
	for _, f := range r.suspects.of(m.Descriptor()) {
		if m.Has(f.FieldDescriptor) {
			r.at.enter(step{f.TextName(), aField})
			r.secret(f.FieldDescriptor, f.sensitive, m.Get(f.FieldDescriptor))
			r.at.leave()
		}
	}
}

// suspect is a field that can hold a secret: it is sensitive, or contains strings or bytes.
type suspect struct {
	protoreflect.FieldDescriptor

	sensitive bool
}

// suspects caches the suspect fields of each message type, because reading a field's options is
// slow. The number of types in the binary limits its size.
type suspects struct{ byType sync.Map }

func (s *suspects) of(md protoreflect.MessageDescriptor) []suspect {
	cached, _ := s.byType.Load(md)
	fields, ok := cached.([]suspect)
	if ok {
		return fields
	}
	for i := range md.Fields().Len() {
		f := md.Fields().Get(i)
		if is := sensitive(f); is || f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind {
			fields = append(fields, suspect{f, is})
		}
	}
	s.byType.Store(md, fields)
	return fields
}

func (r *reader) secret(f protoreflect.FieldDescriptor, isSensitive bool, v protoreflect.Value) {
	switch {
	case f.IsMap() && f.MapValue().Message() == nil:
	case f.IsMap():
		for _, k := range mapKeys(v.Map()) {
			r.at.enter(step{k.String(), aKey})
			r.sensitive(v.Map().Get(k).Message())
			r.at.leave()
		}
	case f.Message() == nil && isSensitive:
		r.warn(wire.CodeInlineSecret, inlineWarning)
	case f.Message() == nil:
		if holds(f, v, isPrivateKey) {
			r.fail(wire.CodeInlineSecret, keyRefusal)
		}
	case f.FullName() == basicAuthUsers && !heldBy(v.Message(), func(s string) bool { return s != keyed.NoUsers }):
	case f.IsList():
		for i := range v.List().Len() {
			r.at.enter(step{index: i})
			r.sensitive(v.List().Get(i).Message())
			r.at.leave()
		}
	default:
		r.sensitive(v.Message())
	}
}

// sensitive checks a message in a sensitive field. secrets reports a private key in a data source.
func (r *reader) sensitive(m protoreflect.Message) {
	switch {
	case !heldBy(m, func(s string) bool { return s != "" }):
	case !isDataSource(m.Descriptor()):
		r.warn(wire.CodeInlineSecret, inlineWarning)
	case !heldBy(m, isPrivateKey):
		r.refuse()
	}
}

// refuse refuses the content of a data source.
func (r *reader) refuse() {
	refusal := inlineRefusal
	if slices.ContainsFunc(r.at.steps, func(s step) bool { return s.name == "common_tls_context" }) {
		refusal = inlineTLSRefusal
	}
	r.fail(wire.CodeInlineSecret, "%s", refusal)
}

// pointers are fields of a sensitive message that are not secret themselves.
var pointers = map[protoreflect.Name]bool{"filename": true, "environment_variable": true, "client": true}

// heldBy reports whether want is true for a text field of a message. It does not look into the messages
// below, nor into an Any.
func heldBy(m protoreflect.Message, want func(string) bool) bool {
	if m.Descriptor().FullName() == nameAny {
		return false
	}
	held := false
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		held = held || !pointers[f.Name()] && holds(f, v, want)
		return !held
	})
	return held
}

func holds(f protoreflect.FieldDescriptor, v protoreflect.Value, want func(string) bool) bool {
	var text func(v protoreflect.Value) string
	switch f.Kind() {
	case protoreflect.StringKind:
		text = protoreflect.Value.String
	case protoreflect.BytesKind:
		text = func(v protoreflect.Value) string { return string(v.Bytes()) }
	default:
		return false
	}
	if !f.IsList() {
		return want(text(v))
	}
	for i := range v.List().Len() {
		if want(text(v.List().Get(i))) {
			return true
		}
	}
	return false
}

func isPrivateKey(text string) bool { return strings.Contains(text, privateKey) }

func isDataSource(md protoreflect.MessageDescriptor) bool { return md.Name() == "DataSource" }

// credentials are fields that hold a secret but are not marked as sensitive by Envoy.
var credentials = map[protoreflect.FullName]bool{
	"envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.access_token":                                                 true,
	"envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.google_refresh_token":                                         true,
	"envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.GoogleIAMCredentials.authorization_token":                     true,
	"envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.ServiceAccountJWTAccessCredentials.json_key":                  true,
	"envoy.config.trace.v3.LightstepConfig.access_token":                                                                       true,
	"envoy.extensions.filters.http.aws_lambda.v3.Credentials.secret_access_key":                                                true,
	"envoy.extensions.filters.http.aws_lambda.v3.Credentials.session_token":                                                    true,
	"envoy.extensions.grpc_service.call_credentials.access_token.v3.AccessTokenCredentials.token":                              true,
	"envoy.extensions.grpc_service.call_credentials.google_iam.v3.GoogleIamCredentials.authorization_token":                    true,
	"envoy.extensions.grpc_service.call_credentials.google_refresh_token.v3.GoogleRefreshTokenCredentials.token":               true,
	"envoy.extensions.grpc_service.call_credentials.service_account_jwt_access.v3.ServiceAccountJwtAccessCredentials.json_key": true,
}

func sensitive(f protoreflect.FieldDescriptor) bool {
	is, _ := proto.GetExtension(f.Options(), annotations.E_Sensitive).(bool)
	return is || credentials[f.FullName()]
}
