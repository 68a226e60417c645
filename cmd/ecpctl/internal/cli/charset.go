package cli

import (
	"encoding/json"

	"github.com/org/envoy-control-plane/cmd/internal/printable"
)

// WantsASCII reports whether JSON and YAML on standard output must escape all other characters.
// Windows PowerShell decodes redirected output with the console's code page before it saves it, so
// "ü" in UTF-8 would become "├╝".
func (env *Env) WantsASCII() bool {
	return env.OS == "windows" && terminal(env.Out) == nil
}

// JSONEncoder returns an encoder for standard output.
func (env *Env) JSONEncoder() *json.Encoder {
	if env.WantsASCII() {
		return printable.NewASCIIEncoder(env.Out)
	}
	return printable.NewEncoder(env.Out)
}

// YAML returns a value as YAML for standard output.
func (env *Env) YAML(v any) ([]byte, error) {
	if env.WantsASCII() {
		return printable.ASCIIYAML(v)
	}
	return printable.YAML(v)
}
