package cli

import (
	"context"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// NoteRetranslation tells the operator if a fleet's generated resources predate the nodes' version.
func (env *Env) NoteRetranslation(f *wire.Fleet) {
	if f.NeedsRetranslation {
		env.Note("notice: fleet %s lacks this version's fixes to generated resources, which may concern access control; "+
			"run: ecpctl --tenant %s retranslate --fleet %[1]s", Clean(f.Name), Clean(f.Tenant))
	}
}

// NoteRetranslations calls [Env.NoteRetranslation] for the fleets of all tenants. The nodes check
// each revision only once.
func (env *Env) NoteRetranslations(ctx context.Context, c *client.Client) {
	tenants, err := client.Collect(c.Tenants(ctx))
	for _, tenant := range tenants {
		var fleets []wire.Fleet
		if fleets, err = client.Collect(c.InTenant(tenant.Name).Fleets(ctx)); err != nil {
			break
		}
		for i := range fleets {
			env.NoteRetranslation(&fleets[i])
		}
	}
	if err != nil {
		env.Note(`notice: could not check which fleets need retranslation (%s); see "ecpctl get fleets"`, Clean(err.Error()))
	}
}
