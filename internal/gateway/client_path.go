package gateway

import (
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/spelling"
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

// allowedSpellings returns the slashes that the policy or else the Gateway's annotation explicitly lets
// reach backends. The others reach the routes of a pass-through Gateway, and its open connections continue
// to pass them on after it has lost the label.
func (l *listener) allowedSpellings() spelling.Allowed {
	allowed := spelling.Allowed{RepeatedSlashes: l.port.gateway.AllowRepeatedSlashes, EscapedSlashes: l.port.gateway.AllowEscapedSlashes}
	if l.clients == nil || l.clients.Path == nil {
		return allowed
	}
	allowed.RepeatedSlashes = ptr.Deref(l.clients.Path.DisableMergeSlashes, allowed.RepeatedSlashes)
	if action := l.clients.Path.EscapedSlashesAction; action != "" {
		allowed.EscapedSlashes = action == "KeepUnchanged"
	}
	return allowed
}
