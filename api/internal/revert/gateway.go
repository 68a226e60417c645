package revert

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// isSharedGateway reports whether res, which may be nil, is a Gateway that was created for sites. It
// comes with the first site and goes with the last one, so it belongs to no single revision.
func isSharedGateway(res *fsmpb.Resource) bool {
	return strings.HasPrefix(res.GetName(), "Gateway/") && decode(res).Metadata.Labels[wire.LabelExpose] != ""
}

// adjustSharedGateways makes the shared Gateways of the edited documents exist exactly if they have users.
func (p *Plan) adjustSharedGateways() {
	seen := map[key]bool{}
	for _, edited := range p.editedKeys() {
		for _, k := range slices.Concat(dependencies(edited.in(p.Current)), dependencies(p.edits[edited])) {
			if !seen[k] {
				seen[k] = true
				p.adjustSharedGateway(k)
			}
		}
	}
}

func (p *Plan) adjustSharedGateway(k key) {
	before, current, after := k.in(p.Before), k.in(p.Current), p.after(k)
	switch {
	case !isSharedGateway(current) && !isSharedGateway(before):
	case !p.hasUsers(k):
		if isSharedGateway(current) {
			p.edits[k] = nil
		}
	case after != nil:
	case current != nil:
		delete(p.edits, k)
	default:
		p.edits[k] = before
	}
}

// hasUsers reports whether a document refers to a Gateway after the plan.
func (p *Plan) hasUsers(gateway key) bool {
	name := []byte(`"` + gateway.name[strings.LastIndexByte(gateway.name, '/')+1:] + `"`)
	uses := func(res *fsmpb.Resource) bool {
		// The search avoids decoding most documents.
		return bytes.Contains(res.GetBody(), name) && slices.Contains(dependencies(res), gateway)
	}
	for _, res := range p.edits {
		if uses(res) {
			return true
		}
	}
	for res := range p.Current.Resources(fsm.TypeDocument) {
		if _, edited := p.edits[key{fsm.TypeDocument, res.GetName()}]; !edited && uses(res) {
			return true
		}
	}
	return false
}

func bindAddress(gateway *fsmpb.Resource) netip.Addr {
	settings, _ := kinds.ParseGateway(decode(gateway).Metadata.Annotations) // the translation reports an error
	return settings.Bind
}

// leavesAddress reports whether k is a shared Gateway that listens on a single address in rev, and
// elsewhere after the plan. That address may be all that keeps a site private.
func (p *Plan) leavesAddress(k key, rev *fsm.Revision) bool {
	if !isSharedGateway(k.in(rev)) {
		return false
	}
	old := bindAddress(k.in(rev))
	return !old.IsUnspecified() && old != bindAddress(p.after(k))
}

func (p *Plan) addressConflict(user, gateway key, rev *fsm.Revision) error {
	return conflict("%s would listen on %s instead of %s", user, bindAddress(p.after(gateway)), bindAddress(gateway.in(rev)))
}
