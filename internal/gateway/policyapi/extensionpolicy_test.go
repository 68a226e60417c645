package policyapi

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestMayFailOpen(t *testing.T) {
	for text, want := range map[string]bool{
		`{"targetRefs": [{}], "lua": [], "wasm": null}`:                     true,
		`{"wasm": [{"failOpen": true}], "extProc": [{"shadowMode": true}]}`: true,
		`{"wasm": [{"failOpen": true}, {}]}`:                                false,
		`{"extProc": [{"failOpen": "true"}]}`:                               false,
		`{"extProc": {"failOpen": true}}`:                                   false,
		`{"wasm": [{"failOpen": true}], "lua": [{"failOpen": true}]}`:       false,
		`{"dynamicModule": [{}]}`:                                           false,
		`{"future": {}}`:                                                    false,
	} {
		var spec map[string]any
		if err := json.Unmarshal([]byte(text), &spec); err != nil || MayFailOpen(spec) != want {
			t.Errorf("%s: want %t (error: %v)", text, want, err)
		}
	}
}

func FuzzListsExtensionPolicy(f *testing.F) {
	for _, seed := range []string{"waf", "a, shop/waf", "EnvoyExtensionPolicy/waf\nb", "other/waf", "waf2", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, annotation string) {
		if ListsExtensionPolicy(annotation, "shop", "waf", false) && !strings.Contains(annotation, "shop/waf") {
			t.Error("the policy is listed without its namespace")
		}
		if !ListsExtensionPolicy(annotation+", waf", "shop", "waf", true) {
			t.Error("another item hides the policy")
		}
	})
}
