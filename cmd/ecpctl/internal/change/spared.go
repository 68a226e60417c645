package change

import (
	"context"
	"encoding/json"
	"maps"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

// noteSparedSites names the sites of expose that --prune keeps, although the files do not have them. It
// is not a notice, which would fail scripts that use --fail-on-notice.
func noteSparedSites(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) {
	if !f.prune {
		return
	}
	stored, _ := documentsOfKind(ctx, c, f.Fleet, "ListenerSet") // the note is optional
	spared := map[string][]byte{}
	for _, raw := range stored {
		spared[documentID(raw)] = raw
	}
	for _, d := range p.Documents {
		delete(spared, documentID(d.Raw))
	}
	if hosts := site.Hosts(maps.Keys(spared), func(id string) []byte { return spared[id] }); len(hosts) > 0 {
		env.Note(`--prune spares %s of expose: %s; to prune those too, keep them in a site file, with the key "only" if the fleet has several (see "ecpctl sites apply --help")`,
			cli.Plural(len(hosts), "site"), cli.NameSome(hosts))
	}
}

func documentID(raw json.RawMessage) string {
	var d struct {
		Kind     string
		Metadata struct{ Namespace, Name string }
	}
	_ = json.Unmarshal(raw, &d) // the nodes have accepted it
	return wire.DocumentID(d.Kind, d.Metadata.Namespace, d.Metadata.Name)
}
