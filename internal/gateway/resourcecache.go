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
		cached.value = sharedWith(rev, cached.value)
	}
	t.joined.previous = nil
	for _, cached := range t.joined.current {
		cached.value.resource = sharedWith(rev, cached.value.resource)
	}
	for _, p := range t.parts {
		if !p.isUsable() {
			continue
		}
		for i, res := range p.result.Resources {
			p.result.Resources[i] = sharedWith(rev, res)
		}
	}
	if t.root != nil {
		t.root.ShareMemory(rev)
	}
}

// sharedWith returns a resource, which may be nil, with the bytes that a revision has for it. It is a copy,
// because earlier results still have the original.
func sharedWith(rev *fsm.Revision, res *fsmpb.Resource) *fsmpb.Resource {
	stored, exists := rev.Resource(res.GetTypeUrl(), res.GetName())
	if !exists || !bytes.Equal(stored.GetHash(), res.GetHash()) {
		return res
	}
	return &fsmpb.Resource{
		TypeUrl: res.GetTypeUrl(), Name: stored.GetName(), Body: stored.GetBody(),
		Hash: stored.GetHash(), References: res.GetReferences(), Binds: res.GetBinds(),
	}
}
