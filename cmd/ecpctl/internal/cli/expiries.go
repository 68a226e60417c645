package cli

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// NoteExpiries follows a list that has only one kind of certificate, which scope describes. It points
// to the list of all expiry dates, and names the first certificate that expires soon.
func (env *Env) NoteExpiries(ctx context.Context, c *client.Client, scope string) {
	if !env.WantsTable() {
		return
	}
	all, _ := CollectUpTo(c.Expiries(ctx), wire.DefaultLimit) // the note is optional
	for _, x := range all {
		if x.Soon {
			verb := "expires"
			if x.Expires.Before(time.Now()) {
				verb = "expired"
			}
			env.Note("warning: %s %s %s at %s", x.Kind, Clean(x.Name), verb, FormatTime(x.Expires))
			break
		}
	}
	env.Note("This list has only %s. For all expiry dates, run: ecpctl%s certificates expiries", scope, env.TenantFlag())
}
