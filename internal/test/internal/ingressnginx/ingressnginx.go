// Package ingressnginx runs the real ingress-nginx, as the reference for differential tests. The
// calling process must have been started by isolate.sh, because the ports are fixed.
//
// The controller and its Lua code are unmodified. They run on Debian's nginx 1.22 instead of the
// patched nginx 1.25 of the project's image, which needs these adaptations:
//
//   - The template loads Debian's dynamic modules, enables HTTP/2 in the older syntax, and has no
//     stream block, because Debian lacks Lua for streams. TCP and UDP services therefore do not work.
//   - The directory lua has stand-ins for the third-party libraries that Debian lacks.
//   - The API server lists fixed objects, and every DNS name resolves to 127.0.0.1.
//   - nginx has one worker, and the ConfigMap allows snippets unless it says otherwise.
package ingressnginx

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The addresses of the proxy.
const (
	HTTPAddress  = "127.0.0.1:80"
	HTTPSAddress = "127.0.0.1:443"
)

// installationVariable is set by isolate.sh. It names a directory with the controller and with the
// image's /etc/nginx.
const installationVariable = "ECP_INGRESS_NGINX"

// Available reports whether the process was started by isolate.sh.
func Available() bool { return os.Getenv(installationVariable) != "" }

// Options configure ingress-nginx.
type Options struct {
	// Dir is an empty directory. It gets etc/nginx/nginx.conf, log/error.log and unshare.log, which
	// is the controller's log.
	Dir string
	// Objects are Ingresses, Services, Secrets and ConfigMaps. The endpoints of a Service are those
	// of its annotation ecp.internal/addresses.
	Objects []map[string]any
	// Settings are the data of the controller's ConfigMap.
	Settings map[string]any
	// Args are additional flags of the controller.
	Args []string
}

// mountAndRun gives the controller its fixed paths. It runs in [Options.Dir].
const mountAndRun = `set -e
mount --bind "$0" etc/controller
mount --bind log /var/log/nginx
mount --rbind etc /etc
mount -t tmpfs tmpfs /var/lib/nginx
mount -t tmpfs tmpfs /tmp
mkdir /tmp/nginx
exec /etc/controller "$@"`

// Messages in the controller's log. It also has each change to nginx.conf, before the result.
const (
	startMessage   = "Starting NGINX process"
	serverMessage  = "## start server " + lastHost
	successMessage = "Dynamic reconfiguration succeeded"
	failureMessage = "Unexpected failure reloading"
)

// Run starts ingress-nginx, calls use when it serves the objects, and then stops it.
func Run(ctx context.Context, o Options, use func()) error {
	if !Available() {
		return errors.New("ingress-nginx needs its own network namespace: start this program with isolate.sh")
	}
	installation := os.Getenv(installationVariable)
	if err := writeFiles(o.Dir, installation); err != nil {
		return err
	}
	dns, err := new(net.ListenConfig).ListenPacket(ctx, "udp", "127.0.0.1:53")
	if err != nil {
		return err
	}
	defer dns.Close()
	go serveDNS(dns)
	api := httptest.NewServer(newAPIServer(o.Objects, o.Settings))
	defer api.Close()

	args := []string{
		"--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", mountAndRun, filepath.Join(installation, "controller"),
		"--apiserver-host", api.URL, "--configmap", ownNamespace + "/" + ownName, "--watch-ingress-without-class",
		"--update-status=false", "--disable-leader-election", "--enable-metrics=false", "--profiling=false", "-v=2",
	}
	logged := func(messages ...string) bool { return hasLogged(filepath.Join(o.Dir, "unshare.log"), messages) }
	process, err := local.StartProgram(ctx, local.ProgramOptions{
		Path: "/usr/bin/unshare", Args: append(args, o.Args...), Dir: o.Dir,
		Env:   []string{"POD_NAMESPACE=" + ownNamespace, "POD_NAME=" + ownName, "NGINX_BINARY=/usr/sbin/nginx", "TMPDIR=/tmp"},
		Ready: func(context.Context) bool { return logged(startMessage) },
	})
	if err != nil {
		return err
	}
	defer awaitClosedPort(ctx)
	defer process.Kill()
	// The controller sends its TCP and UDP services to this port, and expects no response. It
	// refuses to start if the port is already open.
	streams, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:10247")
	if err != nil {
		return err
	}
	defer streams.Close()
	deadline, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	configured := func(context.Context) bool { return logged(serverMessage, successMessage) || logged(failureMessage) }
	if err := process.WaitUntil(deadline, configured); err != nil {
		return err
	}
	if logged(failureMessage) {
		log, _ := os.ReadFile(process.LogFile())
		return fmt.Errorf("nginx rejects the configuration:\n%s", log)
	}
	// The worker reads the endpoints from shared memory once a second, and does not report it.
	time.Sleep(1500 * time.Millisecond)
	use()
	return nil
}

// hasLogged reports whether a file has some messages, in their order.
func hasLogged(file string, messages []string) bool {
	text, _ := os.ReadFile(file) // missing at first
	rest := string(text)
	for _, message := range messages {
		var found bool
		if _, rest, found = strings.Cut(rest, message); !found {
			return false
		}
	}
	return true
}

// awaitClosedPort waits until the kernel has killed nginx. The next instance would otherwise share
// the port with it.
func awaitClosedPort(ctx context.Context) {
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", HTTPAddress)
		if err != nil {
			return
		}
		_ = conn.Close()
		time.Sleep(10 * time.Millisecond)
	}
}
