package gateway

import (
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func setClientPaths(m *hcmv3.HttpConnectionManager, p *policyapi.PathSettings) {
	if p == nil {
		return
	}
	m.MergeSlashes = !ptr.Deref(p.DisableMergeSlashes, !m.MergeSlashes)
	switch p.EscapedSlashesAction {
	case "KeepUnchanged":
		m.PathWithEscapedSlashesAction = hcmv3.HttpConnectionManager_KEEP_UNCHANGED
	case "RejectRequest":
		m.PathWithEscapedSlashesAction = hcmv3.HttpConnectionManager_REJECT_REQUEST
	case "UnescapeAndForward":
		m.PathWithEscapedSlashesAction = hcmv3.HttpConnectionManager_UNESCAPE_AND_FORWARD
	case "UnescapeAndRedirect":
		m.PathWithEscapedSlashesAction = hcmv3.HttpConnectionManager_UNESCAPE_AND_REDIRECT
	}
}

// allowsSlashes reports whether the policy or else the Gateway's annotation explicitly lets repeated
// and escaped slashes reach backends.
func (l *listener) allowsSlashes() (repeated, escaped bool) {
	repeated, escaped = l.port.gateway.AllowRepeatedSlashes, l.port.gateway.AllowEscapedSlashes
	if l.clients == nil || l.clients.Path == nil {
		return repeated, escaped
	}
	action := l.clients.Path.EscapedSlashesAction
	return ptr.Deref(l.clients.Path.DisableMergeSlashes, repeated), action == "KeepUnchanged" || action == "" && escaped
}
