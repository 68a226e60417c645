package fleet

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// FuzzParseStrategy checks that an accepted file means the same as it does to encoding/json.
func FuzzParseStrategy(f *testing.F) {
	for _, seed := range []string{
		"canary", "steps: [1, null, {}]", `{"steps": [{"proxies": 1}], "steps": []}`,
		"steps:\n- {proxies: 1, per: build}\n- {selector: a=b, bake: 5m, approval: true}\n- percent: 0.5\n" +
			"timeout: 1s\nbake: 2s\ntolerate: 1%\non_failure: hold",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		docs, _ := manifest.Reader{Expand: wholeDocument}.Parse("strategy", text)
		for _, doc := range docs {
			file, err := parseStrategy(doc)
			if err != nil {
				continue
			}
			var want wire.Strategy
			if err := json.Unmarshal(doc.Raw, &want); err != nil {
				t.Fatalf("accepted %s: %v", doc.Raw, err)
			}
			if len(want.Steps) == 0 && len(file.strategy.Steps) == 0 {
				want.Steps = file.strategy.Steps // nil and empty are the same to the node
			}
			if !reflect.DeepEqual(file.strategy, want) {
				t.Errorf("%s: got %+v, want %+v", doc.Raw, file.strategy, want)
			}
		}
	})
}
