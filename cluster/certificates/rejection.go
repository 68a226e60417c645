package certificates

import (
	"bytes"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A proxy that rejects some resources still answers challenges, unless those are the ones that answer.

// challengePath has the names of the listeners, routes and extensions that answer challenges, by type.
type challengePath map[string][]string

// challengePathOf returns the path in a revision, which may be nil. CAs connect to port 80. If no
// listener with the challenge route binds it, any of them may receive the forwarded connections.
func challengePathOf(rev *fsm.Revision, thumbprint string) challengePath {
	all, onPort80 := challengePath{}, challengePath{}
	for listener := range rev.Resources(fsm.TypeListener) {
		answers := bytes.Contains(listener.GetBody(), []byte(thumbprint))
		for _, ref := range listener.GetReferences() {
			if ref.GetKind() == fsmpb.Reference_ROUTE {
				routes, _ := rev.Resource(fsm.TypeRoute, ref.GetName())
				answers = answers || bytes.Contains(routes.GetBody(), []byte(thumbprint))
			}
		}
		if !answers {
			continue
		}
		all.add(listener)
		if slices.ContainsFunc(listener.GetBinds(), func(bind string) bool { return strings.HasSuffix(bind, ":80") }) {
			onPort80.add(listener)
		}
	}
	if len(onPort80) > 0 {
		return onPort80
	}
	return all
}

func (p challengePath) add(listener *fsmpb.Resource) {
	p[fsm.TypeListener] = append(p[fsm.TypeListener], listener.GetName())
	for _, ref := range listener.GetReferences() {
		switch ref.GetKind() {
		case fsmpb.Reference_ROUTE:
			p[fsm.TypeRoute] = append(p[fsm.TypeRoute], ref.GetName())
		case fsmpb.Reference_EXTENSION:
			p[fsm.TypeExtension] = append(p[fsm.TypeExtension], ref.GetName())
		}
	}
}

// mayBeOnPath reports whether challenges can need resources of a type. They need no backend or certificate.
func mayBeOnPath(url string) bool {
	return url != fsm.TypeCluster && url != fsm.TypeEndpoints && url != fsm.TypeSecret
}

// isBlockedBy reports whether a rejection may concern the path.
func (p challengePath) isBlockedBy(r *fsmpb.Rejection) bool {
	isOnPath := func(name string) bool { return slices.Contains(p[r.GetTypeUrl()], name) }
	isUnknown := len(p) == 0 || len(r.GetResources()) == 0
	return mayBeOnPath(r.GetTypeUrl()) && (isUnknown || slices.ContainsFunc(r.GetResources(), isOnPath))
}

// isServedBy reports whether a proxy with these stored rejections runs the path of a revision.
func (p challengePath) isServedBy(proxy *fsmpb.ProxySync, rejections []*fsmpb.Rejection, revision uint64) bool {
	if slices.ContainsFunc(rejections, p.isBlockedBy) {
		return false
	}
	if proxy.GetState() != fsmpb.ProxySync_REJECTED {
		return proxy.GetState() == fsmpb.ProxySync_SYNCED
	}
	url := proxy.GetRejectedType()
	isStored := slices.ContainsFunc(rejections, func(r *fsmpb.Rejection) bool { return r.GetTypeUrl() == url })
	return proxy.GetRevision() >= revision && (isStored || !mayBeOnPath(url))
}
