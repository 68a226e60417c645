package resource

import (
	"net/url"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	jwtauthnv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// texts reports what Envoy refuses although its definitions allow it.
func (r *reader) texts(m protoreflect.Message) {
	const version, v2 = "transport_api_version", 1
	if f := m.Descriptor().Fields().ByName(version); f != nil && m.Get(f).Enum() == v2 {
		r.failAt("Envoy no longer supports the v2 transport API: use V3", version)
	}
	switch m := m.Interface().(type) {
	case *corev3.SocketAddress:
		if hint := envoyfile.Template(m.GetAddress()); hint != "" {
			r.failAt(hint, "address")
		}
	case *jwtauthnv3.RemoteJwks:
		uri, err := url.Parse(m.GetHttpUri().GetUri())
		if err == nil && strings.Contains(uri.Hostname(), "_") {
			r.failAt(`Envoy does not allow "_" in this URI's host: use another host name `+
				`(the request is still sent to the configured cluster)`, "http_uri", "uri")
		}
	}
}

// failAt reports a mistake in a field below the present message.
func (r *reader) failAt(detail string, fields ...string) {
	for _, name := range fields {
		r.at.enter(step{name, aField})
		defer r.at.leave()
	}
	r.fail(wire.CodeInvalidResource, "%s", detail)
}
