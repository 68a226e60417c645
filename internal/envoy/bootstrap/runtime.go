package bootstrap

import (
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// gradualDrainFlag makes Envoy 1.40 drain a replaced filter chain over ten minutes, during which its
// connections cannot serve the routes that need new filters. Earlier versions drain it immediately.
const gradualDrainFlag = "envoy.reloadable_features.filter_chain_drain_uses_configured_strategy"

// addRuntime makes Envoy's OAuth2 filter encrypt cookies with AES-GCM and refuse AES-CBC, which is
// still its default (CVE-2026-47775), and turns [gradualDrainFlag] off. The layer comes first, so
// that the user's own layers win.
func addRuntime(bootstrap object, drainsImmediately bool) {
	layers := rows(inside(bootstrap["layered_runtime"])["layers"])
	if i := slices.IndexFunc(layers, func(layer object) bool { return layer["name"] == xdscluster.Name }); i >= 0 {
		layers[i] = withImmediateDrain(layers[i], drainsImmediately)
		bootstrap["layered_runtime"] = object{"layers": layers}
		return
	}
	if len(layers) == 0 { // Envoy adds an admin layer only if there are no others
		layers = []object{{"name": xdscluster.Name + "_admin", "admin_layer": object{}}}
	}
	flags := object{"name": xdscluster.Name, "static_layer": object{
		"envoy.reloadable_features.oauth2_use_gcm_encryption":        true,
		"envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat": false,
	}}
	bootstrap["layered_runtime"] = object{"layers": slices.Insert(layers, 0, withImmediateDrain(flags, drainsImmediately))}
}

// withImmediateDrain adds [gradualDrainFlag] to a static layer that lacks it, or removes the flag if
// Envoy's command line makes it unnecessary.
func withImmediateDrain(layer object, drainsImmediately bool) object {
	out := snake(layer)
	if own := inside(out["static_layer"]); own != nil {
		flags := object{gradualDrainFlag: false}
		maps.Copy(flags, own)
		if drainsImmediately {
			delete(flags, gradualDrainFlag)
		}
		out["static_layer"] = flags
	}
	return out
}
