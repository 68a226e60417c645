package fleetstate

import (
	"fmt"
	"sync"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

// ExplainableFor is like [Explainable], and charges the work to a request.
func ExplainableFor(c *rest.Call, st *fsm.State, fleet string, rev *fsm.Revision) explain.Fleet {
	out := Explainable(st, c.Param("tenant"), fleet, rev)
	out.Reserve = c.Reserve
	return out
}

// Explainable returns a revision of a fleet with the current endpoints and secrets.
func Explainable(st *fsm.State, tenant, fleet string, rev *fsm.Revision) explain.Fleet {
	rejections := sync.OnceValue(func() *sitelist.Rejections { return sitelist.RejectionsOf(st, tenant, fleet) })
	return explain.Fleet{
		Revision: rev,
		Endpoints: func(service string) []byte {
			e, _ := st.Endpoints(tenant, service)
			body, _ := fsm.ServedEndpoints(e)
			return body
		},
		HasSecret: func(name string) bool {
			secret, ok := st.Secret(tenant, name)
			return ok && fsm.Serves(secret, fleet)
		},
		Discrepancy: func(typeURL, name string) string {
			if typeURL == fsm.TypeEndpoints && outlivesDeletion(st, tenant, name) {
				return fmt.Sprintf("the endpoints of service %s were deleted, but proxies that use delta xDS (the default) keep "+
					"sending traffic to them until they restart; to stop it, run: ecpctl endpoints put %s --empty --tenant %s",
					name, wire.ShellWord(name), tenant)
			}
			text, _ := rejections().Describe(typeURL, name)
			return text
		},
	}
}

// Documents finds the documents of a revision, which may be nil.
func Documents(rev *fsm.Revision) site.Lookup {
	return func(id string) []byte {
		res, _ := rev.Resource(fsm.TypeDocument, id)
		object, _ := translation.Object(res) // nil for a missing document
		return object
	}
}
