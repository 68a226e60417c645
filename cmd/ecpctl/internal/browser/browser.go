// Package browser opens a sign-in page and receives the redirect that follows it (RFC 8252).
//
// Its URLs come from a server, so it opens only web pages and listens only on loopback addresses.
package browser

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// CheckURL returns an error unless text is an http or https URL that is safe to print and to pass to
// a program.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	unsafe := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("\"<>\\^`|", r) }
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.ContainsFunc(text, unsafe) {
		return fmt.Errorf("the server's sign-in page %q is not an http or https URL", text)
	}
	return nil
}

// Open starts the program in $BROWSER, or else the default browser, and does not wait for it.
func Open(page string) error {
	if err := CheckURL(page); err != nil {
		return err
	}
	return start(page)
}

// OpenFile is like Open, for a page that ecpctl itself has written.
func OpenFile(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	// On Windows, the path begins with a drive letter.
	page := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	return start(page.String())
}

func start(page string) error {
	args := []string{os.Getenv("BROWSER")}
	if _, err := exec.LookPath(args[0]); err != nil { // it may have arguments
		args = strings.Fields(args[0])
	}
	switch {
	case len(args) > 0:
	case runtime.GOOS == "darwin":
		args = []string{"open"}
	case runtime.GOOS == "windows":
		args = []string{"rundll32", "url.dll,FileProtocolHandler"}
	default:
		args = []string{"xdg-open"}
	}
	cmd := exec.Command(args[0], append(args[1:], page)...) //nolint:gosec // the user's browser, and a checked URL
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // the user has the URL in case the browser fails
	return nil
}

// Redirect listens for the browser's return from the identity provider.
type Redirect struct {
	// URI is the redirect URI, with the actual port.
	URI string

	listeners []net.Listener
}

// Listen listens at the first of the redirect URIs whose port is free. The caller must call Close.
func Listen(uris []string) (*Redirect, error) {
	errs := []error{errors.New("cannot listen for the redirect from the identity provider")}
	for _, uri := range uris {
		r, err := listen(uri)
		if err == nil {
			return r, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func listen(uri string) (*Redirect, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return nil, err
	}
	host := u.Hostname()
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if address, _ := netip.ParseAddr(host); u.Scheme != "http" || !address.IsLoopback() || u.Port() == "" {
		return nil, fmt.Errorf("%q is not an http URL with a loopback host and a port", uri)
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(host, u.Port()))
	if err != nil {
		return nil, err
	}
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	u.Host = net.JoinHostPort(u.Hostname(), port)
	r := &Redirect{URI: u.String(), listeners: []net.Listener{ln}}
	// Browsers try ::1 first, so no other program may have that port. IPv6 may be disabled, though.
	if u.Hostname() == "localhost" {
		if ln, err := net.Listen("tcp", net.JoinHostPort("::1", port)); err == nil {
			r.listeners = append(r.listeners, ln)
		} else if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsAddressInUse) {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

// windowsAddressInUse is WSAEADDRINUSE, which does not match [syscall.EADDRINUSE].
const windowsAddressInUse = syscall.Errno(10048)

// Close stops listening.
func (r *Redirect) Close() {
	for _, ln := range r.listeners {
		ln.Close()
	}
}

// Receive waits for a redirect with the given state, passes its code to redeem, and shows the result
// in the browser. Other requests cannot end the wait, because any web page can send them.
func (r *Redirect) Receive(ctx context.Context, state string, redeem func(code string) error) error {
	done := make(chan error, 1)
	var once sync.Once
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		query := req.URL.Query()
		if state == "" || query.Get("state") != state {
			respond(w, http.StatusBadRequest, "This page does not belong to the current sign-in. Open the URL that ecpctl printed.")
			return
		}
		once.Do(func() {
			err := providerError(query)
			if err == nil {
				err = redeem(query.Get("code"))
			}
			if err == nil {
				respond(w, http.StatusOK, "You are signed in to ecpctl. You can close this tab.")
			} else {
				respond(w, http.StatusBadRequest, "Sign-in failed. See your terminal for the reason.")
			}
			done <- err
		})
	})
	var serving sync.WaitGroup
	defer serving.Wait()
	defer server.Close()
	for _, ln := range r.listeners {
		serving.Go(func() { _ = server.Serve(ln) }) // ends with ErrServerClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		once.Do(func() { done <- context.Cause(ctx) }) // waits for a running redeem
		return <-done
	}
}

// providerError returns the error that a redirect reports, if any.
func providerError(query url.Values) error {
	switch {
	case query.Has("error"):
		reason := strings.TrimSuffix(query.Get("error")+": "+query.Get("error_description"), ": ")
		return errors.New("the identity provider rejected the sign-in: " + reason)
	case query.Get("code") == "":
		return errors.New("the identity provider's redirect has no code")
	}
	return nil
}

// respond sends a complete response, so that the server can be closed immediately.
func respond(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // the terminal shows the result too
	_ = http.NewResponseController(w).Flush()
}
