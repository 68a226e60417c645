package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// Command returns the command "ecpctl console".
func Command(env *cli.Env) *cobra.Command {
	s := &session{env: env, firstPage: "/"}
	cmd := &cobra.Command{
		Use:        "console",
		SuggestFor: []string{"dashboard", "ui", "web"},
		Short:      "Open the web console with your credentials",
		Long: `Serve the web console on a loopback port until you press Ctrl-C, and open it in your default browser
or the one in BROWSER. The console has your permissions, and the browser needs neither a token nor
the cluster's CA.

The printed URL admits one browser within 15 minutes; press Enter for another URL. As root, or
without a desktop, the command starts no browser and prints the ssh command that forwards the port.`,
		Example: `  ecpctl console
  ecpctl console --port 9900 --no-browser`,
		Args: cli.NoArguments,
	}
	cmd.Flags().IntVar(&s.port, "port", 0, "`PORT` to listen on at 127.0.0.1 (default: a random free port)")
	cmd.Flags().BoolVar(&s.noBrowser, "no-browser", false, "print the URL without opening a browser")
	serve := env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		// The relay forwards the browser's writes without the client, which would check this.
		if err := c.CheckServers(cmd.Context()); err != nil {
			return err
		}
		// Errors in the address or the credentials are easier to fix in the terminal.
		who, err := c.Whoami(cmd.Context())
		if err != nil {
			return err
		}
		if env.TenantGiven(cmd) {
			s.firstPage = "/#/" + url.PathEscape(env.Tenant) + "/sites"
		}
		return s.run(cmd.Context(), cmp.Or(who.Name, who.Subject))
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if s.port < 0 || s.port > math.MaxUint16 {
			return cli.Misuse("--port must be between 1 and 65535, or 0 for a random port")
		}
		return serve(cmd, args)
	}
	return cmd
}

// session is one run of the command.
type session struct {
	env       *cli.Env
	port      int
	noBrowser bool
	firstPage string
}

// run serves the console until ctx ends. Only its own goroutine prints.
func (s *session) run(ctx context.Context, user string) error {
	ctx, cancel := context.WithCancel(ctx) // also ends the WebSockets, which Close does not
	defer cancel()
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)))
	if err != nil {
		return cli.WithHint(err, "Choose another --port, or omit the flag for a random one.")
	}
	defer listener.Close()
	if address, ok := listener.Addr().(*net.TCPAddr); ok {
		s.port = address.Port
	}
	admitted, reused := make(chan struct{}, 1), make(chan struct{}, 1)
	browsers := &admissions{onAdmit: func() { signal(admitted) }, onReuse: func() { signal(reused) }}
	server := &http.Server{
		Handler:           newGate(s.env.ClientOptions(), browsers, s.firstPage),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       time.Minute,
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()

	s.env.AnnounceContext()
	s.env.Note("Serving the console as %s. This URL admits one browser:", cli.Clean(user))
	page, err := s.printURL(browsers)
	if err != nil {
		return err
	}
	removeFile := s.open(page)
	defer removeFile()
	s.env.Note("Press Enter for a new URL, or Ctrl-C to stop.")
	for enter := s.env.EnterPresses(ctx); ; {
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return fmt.Errorf("serve the console: %w", err)
		case <-admitted:
			removeFile()
			s.env.Note("A browser has opened the console at %s.", time.Now().Format(time.TimeOnly))
		case <-reused:
			s.env.Note("warning: a second browser was refused, because its URL had already been used. " +
				"If you did not open it both times, someone else has the URL: press Ctrl-C.")
		case <-enter:
			if _, err := s.printURL(browsers); err != nil {
				return err
			}
		}
	}
}

// signal never blocks a request on the terminal.
func signal(events chan<- struct{}) {
	select {
	case events <- struct{}{}:
	default:
	}
}

// printURL prints a new one-time URL. The code is in the fragment, so that a link preview cannot use
// it up. The host is not localhost, because another user could listen on that port of ::1.
func (s *session) printURL(browsers *admissions) (string, error) {
	page := fmt.Sprintf("http://127.0.0.1:%d%s#%s", s.port, openPath, browsers.newCode())
	return page, s.env.Show(map[string]string{"url": page}, func(t *cli.Table) { t.Line("%s", page) })
}

// open starts a browser, or else says how to reach the URL. It returns a function that cleans up.
func (s *session) open(page string) (cleanUp func()) {
	cleanUp = func() {}
	opened := false
	if !s.noBrowser && mayOpenBrowser(os.Geteuid(), runtime.GOOS, os.Getenv) {
		var err error
		cleanUp, err = openBrowser(page)
		if err != nil {
			s.env.Note("notice: cannot start a browser, so open the URL yourself: %s", cli.Clean(err.Error()))
		}
		opened = err == nil
	}
	if !opened || os.Getenv("SSH_CONNECTION") != "" {
		s.env.Note("If your browser is on another machine, first run this there:\n  %s\n"+
			"If that port is taken there, change the first number and the URL's port.", cli.Clean(tunnelCommand(s.port, os.Getenv)))
	}
	return cleanUp
}
