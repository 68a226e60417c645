package gateway

import (
	"bytes"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// addCached adds a resource and charges its bytes. It calls build only if the previous translation had no
// resource with the same key, so the key must cover everything that build reads. After an error the
// resource may be incomplete, so [Translator.Translate] then discards the cache.
func (g *generator) addCached(key string, documents []string, build func() *fsmpb.Resource) {
	res, _ := g.cache.resources.get(key, func(string) (*fsmpb.Resource, error) { return build(), nil })
	g.addResource(res, documents)
	g.charge(len(res.GetBody()))
}

// ShareMemory makes the cached resources use the bytes of equal ones in a revision, which may be nil.
func (t *Translator) ShareMemory(rev *fsm.Revision) {
	t.resources.previous = nil
	for _, cached := range t.resources.current {
		res := cached.value
		stored, _ := rev.Resource(res.GetTypeUrl(), res.GetName())
		if bytes.Equal(stored.GetHash(), res.GetHash()) {
			cached.value = &fsmpb.Resource{ // earlier results still have the original
				TypeUrl: res.GetTypeUrl(), Name: stored.GetName(), Body: stored.GetBody(),
				Hash: stored.GetHash(), References: res.GetReferences(),
			}
		}
	}
}
