package bootstrap

import (
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// addRuntime makes Envoy's OAuth2 filter encrypt cookies with AES-GCM and refuse AES-CBC, which is
// still its default (CVE-2026-47775). The layer comes first, so that the user's own layers win.
func addRuntime(bootstrap object) {
	layers := rows(inside(bootstrap["layered_runtime"])["layers"])
	if slices.ContainsFunc(layers, func(layer object) bool { return layer["name"] == xdscluster.Name }) {
		return
	}
	if len(layers) == 0 { // Envoy adds an admin layer only if there are no others
		layers = []object{{"name": xdscluster.Name + "_admin", "admin_layer": object{}}}
	}
	flags := object{"name": xdscluster.Name, "static_layer": object{
		"envoy.reloadable_features.oauth2_use_gcm_encryption":        true,
		"envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat": false,
	}}
	bootstrap["layered_runtime"] = object{"layers": slices.Insert(layers, 0, flags)}
}
