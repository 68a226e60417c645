package impact

import (
	"bytes"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// IsAccessControl reports whether a kind is a login, an address list or a client certificate check.
func (k ProtectionKind) IsAccessControl() bool { return k&accessControl != 0 }

// MayHaveAccessControl reports false if no path of a revision, which may be nil, has access control. It
// decodes nothing, and so is much cheaper than a comparison.
func MayHaveAccessControl(rev *fsm.Revision) bool {
	for res := range rev.Resources(fsm.TypeDocument) {
		switch kind, _, _ := strings.Cut(res.GetName(), "/"); kind {
		case policyapi.KindSecurityPolicy, policyapi.KindClientTrafficPolicy, kinds.Ingress:
			return true
		case "Gateway":
			if bytes.Contains(res.GetBody(), []byte(`"frontend"`)) {
				return true
			}
		}
	}
	for _, typeURL := range []string{fsm.TypeListener, fsm.TypeExtension} {
		for res := range rev.Resources(typeURL) {
			if !rev.IsGenerated(res.GetName()) && mentionsAccessControl(res.GetBody()) {
				return true
			}
		}
	}
	return false
}

// mentionsAccessControl searches an encoded resource for the type URLs of access filters and TLS settings.
func mentionsAccessControl(body []byte) bool {
	for name, kind := range filterKinds {
		if kind.IsAccessControl() && bytes.Contains(body, []byte("."+name+".")) {
			return true
		}
	}
	return bytes.Contains(body, []byte("DownstreamT")) // TlsContext, or the Transport of QUIC
}
