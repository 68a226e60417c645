package console

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"os"
	"runtime"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/browser"
)

// mayOpenBrowser reports whether the user would see a browser on this machine. Root never starts one.
func mayOpenBrowser(uid int, goos string, getenv func(string) string) bool {
	switch {
	case uid == 0:
		return false
	case getenv("BROWSER") != "":
		return true
	case goos == "darwin" || goos == "windows":
		return getenv("SSH_CONNECTION") == ""
	default:
		return getenv("DISPLAY") != "" || getenv("WAYLAND_DISPLAY") != ""
	}
}

// openBrowser opens a URL through a private file that redirects to it, because all local users can
// read a browser's arguments. The caller must call remove, which may be repeated.
func openBrowser(url string) (remove func(), err error) {
	file, err := createRedirectFile()
	if err != nil {
		return func() {}, err
	}
	remove = func() { _ = os.Remove(file.Name()) } // its code expires anyway
	_, err = fmt.Fprintf(file, `<!doctype html><meta charset="utf-8"><title>ecpctl console</title>
<meta http-equiv="refresh" content="0;url=%[1]s"><a href="%[1]s">Open the console</a>
`, html.EscapeString(url))
	if err := errors.Join(err, file.Close()); err != nil {
		return remove, err
	}
	return remove, browser.OpenFile(file.Name())
}

// createRedirectFile creates a file with mode 0600. On Linux, it prefers the home directory, because
// browsers from snap packages can read neither /tmp nor hidden directories.
func createRedirectFile() (*os.File, error) {
	const pattern = "ecpctl-console-*.html"
	if home, err := os.UserHomeDir(); err == nil && runtime.GOOS == "linux" {
		if file, err := os.CreateTemp(home, pattern); err == nil {
			return file, nil
		}
	}
	return os.CreateTemp("", pattern)
}

// tunnelCommand returns the command that forwards a port from the user's own computer.
func tunnelCommand(port int, getenv func(string) string) string {
	host, _ := os.Hostname()
	if fields := strings.Fields(getenv("SSH_CONNECTION")); len(fields) == 4 { // sudo removes the variable
		host = fields[2]
	}
	destination := cmp.Or(host, "HOST")
	if user := cmp.Or(getenv("SUDO_USER"), getenv("USER")); user != "" {
		destination = user + "@" + destination
	}
	return fmt.Sprintf("ssh -N -L %d:127.0.0.1:%[1]d %s", port, wire.ShellWord(destination))
}
