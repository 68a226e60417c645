package cli

import (
	"runtime"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// PathWord returns the path of a file as an argument for this system's shell.
func PathWord(path string) string { return pathWord(runtime.GOOS, path) }

func pathWord(goos, path string) string {
	word := wire.ShellWord(path)
	switch {
	case goos != "windows" || word == path:
		return word
	case strings.ContainsAny(path, "$`"): // PowerShell expands these between double quotes
		return "'" + strings.ReplaceAll(path, "'", "''") + "'"
	default: // cmd.exe has no other quotes
		return `"` + path + `"`
	}
}
