package xds

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// translate creates a revision of fleet web with a document, its inputs and other resources.
func (f *fixture) translate(document string, resources ...*fsmpb.Resource) uint64 {
	f.t.Helper()
	return f.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: "web", Translated: true, Upsert: append(resources,
			resource(f.t, fsm.TypeDocument, "Namespace/shop", &fsmpb.Document{Json: []byte(document)}),
			resource(f.t, fsm.TypeTranslationInputs, "inputs", &fsmpb.TranslationInputs{Thumbprint: document}),
		),
	}}}).Revision
}

func TestDocumentsAreNeverServed(t *testing.T) {
	bothProtocols(t, func(t *testing.T, method string) {
		f := newRollouts(t)
		f.fleet("default", "web")
		f.translate("1", listener(t, "gateway/tcp-80", 80))
		c := f.connect(method)
		c.subscribe(fsm.TypeListener)
		c.accept("listener gateway/tcp-80")
		c.wantNothing()
		// A new stream is pending for a while if it could still ask for other types of its fleet.
		if p := f.sync("p1", 1); p.State != fsmpb.ProxySync_SYNCED {
			t.Errorf("%v", p)
		}
		f.advance()

		for _, url := range []string{fsm.TypeDocument, fsm.TypeTranslationInputs} {
			if c.subscribe(url, "*"); c.delta {
				c.accept(fsm.ShortType(url)) // an empty response, as for any type without resources
			}
		}
		for _, document := range []string{"2", "3"} {
			revision := f.translate(document)
			c.wantNothing()
			f.wantSync("p1", revision, "SYNCED", revision)
		}
		if got := f.configOf(fsm.TypeDocument); got != "" {
			t.Errorf("the proxy's configuration lists %s", got)
		}
	})
}
