package revision

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// managerFilter is the name of the inline filter that a discovered manager stands for.
const managerFilter = "envoy.filters.network.http_connection_manager"

// ListenerBody returns the body of a listener as it would be without the feature "discovered-managers":
// with all its connection managers inline, and without the witness. Both forms serve requests alike, so
// whatever describes or compares sites must read listeners through this function or a [Reader].
func ListenerBody(rev *fsm.Revision, listener *fsmpb.Resource) []byte {
	body := listener.GetBody()
	if !rev.IsGenerated(listener.GetName()) || !startsWithWitness(body) {
		return body
	}
	// Each manager is about as large as the witness.
	out := make([]byte, 0, len(body)+len(firstChain(body))*countExtensions(listener))
	x := inliner{revision: rev}
	for number, field := range encoded.Fields(body) {
		if number != encoded.ListenerChains {
			out = append(out, field...)
			continue
		}
		if chain := encoded.Last(field, number); encoded.Text(chain, encoded.ChainName) != xdscluster.Witness {
			out = encoded.Append(out, number, x.inlineChain(chain))
		}
	}
	return out
}

// IsDiscoveredManager reports whether a resource of a revision only holds a part of a listener's
// [ListenerBody]. Its name changes with its content, so the listener changes whenever it does.
func IsDiscoveredManager(rev *fsm.Revision, typeURL, name string) bool {
	return typeURL == fsm.TypeExtension && xdscluster.IsManager(name) && rev.IsGenerated(name)
}

func firstChain(listener []byte) []byte {
	for chain := range encoded.Values(listener, encoded.ListenerChains) {
		return chain
	}
	return nil
}

func startsWithWitness(listener []byte) bool {
	return encoded.Text(firstChain(listener), encoded.ChainName) == xdscluster.Witness
}

func countExtensions(listener *fsmpb.Resource) (n int) {
	for _, ref := range listener.GetReferences() {
		if ref.GetKind() == fsmpb.Reference_EXTENSION {
			n++
		}
	}
	return n
}

// inliner rewrites the filter chains of a listener. It reuses its buffers, because a change reads the
// thousands of chains several times.
type inliner struct {
	revision      *fsm.Revision
	chain, filter []byte
}

// inlineChain returns a filter chain with its manager inline. The result is valid until the next call.
func (x *inliner) inlineChain(chain []byte) []byte {
	x.chain = x.chain[:0]
	for number, field := range encoded.Fields(chain) {
		if number == encoded.ChainFilters {
			x.chain = encoded.Append(x.chain, number, x.inlineFilter(encoded.Last(field, number)))
		} else {
			x.chain = append(x.chain, field...)
		}
	}
	return x.chain
}

// inlineFilter is inlineChain for one filter. A manager that the revision lacks stays a reference.
func (x *inliner) inlineFilter(filter []byte) []byte {
	name := encoded.Text(filter, encoded.FilterName)
	if !xdscluster.IsManager(name) {
		return filter
	}
	manager, stored := x.revision.Resource(fsm.TypeExtension, name)
	if !stored {
		return filter
	}
	x.filter = encoded.Append(x.filter[:0], encoded.FilterName, []byte(managerFilter))
	x.filter = encoded.Append(x.filter, encoded.FilterConfig, encoded.Last(manager.GetBody(), encoded.ExtensionConfig))
	return x.filter
}
