//go:build full && linux

package platforms

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startWine creates a Windows installation, and returns the command that runs programs in it, and its drive C.
func startWine(t *testing.T) (wine program, drive string) {
	t.Helper()
	loader := debian(t, "/usr/lib/wine/wine64", "wine64")
	server := filepath.Join(filepath.Dir(loader), "wineserver64")
	prefix := t.TempDir()
	wine = program{command: []string{loader}, env: []string{
		"WINEPREFIX=" + prefix, "WINESERVER=" + server, "WINEDEBUG=-all", "LC_ALL=C.UTF-8", "DISPLAY=",
		// Otherwise, Wine would download .NET and a browser, and add entries to the user's desktop.
		"WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe=",
	}}
	// These commands get no pipes, because the services that they start would keep those open.
	control := func(name string, args ...string) error {
		cmd := exec.Command(name, args...) // it also runs after the test's context has ended
		cmd.Env = append(os.Environ(), wine.env...)
		return cmd.Run()
	}
	// The server of this installation ends on its own if the test is killed.
	check(t, control(server, "--persistent=600"))
	t.Cleanup(func() {
		_ = control(server, "--kill") // fails if the server has ended
		check(t, control(server, "--wait"))
	})
	check(t, control(loader, "wineboot", "--init"))

	drive = filepath.Join(prefix, "drive_c")
	addProcessPrng(t, filepath.Join(drive, "windows/system32"))
	testkit.Eventually(t, "Wine runs programs", func() error { return control(loader, "cmd", "/c", "exit") })
	return wine, drive
}

// addProcessPrng adds the library from which Go's runtime takes random bytes, which Wine 8 lacks. It only
// forwards the call to an older function with the same signature.
func addProcessPrng(t *testing.T, system32 string) {
	t.Helper()
	library := filepath.Join(system32, "bcryptprimitives.dll")
	if _, err := os.Stat(library); err == nil {
		return
	}
	exports := filepath.Join(t.TempDir(), "exports.def")
	writeFile(t, exports, "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n")
	linker := program{command: []string{debian(t, "ld", "binutils")}}
	linker.run(t, "-m", "i386pep", "--shared", "-e", "0", "-o", library, exports)
}

// windowsEnv returns the value of an environment variable in Wine.
func windowsEnv(t *testing.T, wine program, name string) string {
	t.Helper()
	return strings.TrimSpace(wine.run(t, "cmd", "/c", "echo %"+name+"%"))
}
