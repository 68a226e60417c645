package certificates

import (
	"encoding/json"
	"iter"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxCachedBundles is the number of ConfigMaps whose validity a node remembers.
const maxCachedBundles = 10_000

// bundleValidities yields the ID of each ConfigMap in a revision, with the validity period of
// the CA certificate in it that expires first.
func (s *Service) bundleValidities(rev *fsm.Revision) iter.Seq2[string, *fsmpb.Certificate] {
	return func(yield func(string, *fsmpb.Certificate) bool) {
		for res := range rev.Resources(fsm.TypeDocument) {
			if !strings.HasPrefix(res.GetName(), "ConfigMap/") {
				continue
			}
			first, ok := s.bundles.Get(string(res.GetHash()))
			if !ok {
				first = bundleValidity(res)
				s.bundles.Add(string(res.GetHash()), first)
			}
			if first != nil && !yield(res.GetName(), first) {
				return
			}
		}
	}
}

func bundleValidity(res *fsmpb.Resource) *fsmpb.Certificate {
	var configMap struct{ Data map[string]string }
	if object, err := translation.Object(res); err != nil || json.Unmarshal(object, &configMap) != nil {
		return nil
	}
	return secrets.EarliestExpiry(nil, strings.TrimPrefix(configMap.Data["ca.crt"], "\ufeff"))
}
