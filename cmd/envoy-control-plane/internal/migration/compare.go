package migration

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	probeTimeout     = 15 * time.Second
	concurrentProbes = 8
)

// parseProxies returns the URLs of --old and --new, or nil if neither is set.
func parseProxies(before, after string) (proxies []*url.URL, _ error) {
	if before == "" && after == "" {
		return nil, nil
	}
	for _, text := range []string{before, after} {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RequestURI() != "/" || u.User != nil {
			return nil, errors.New("--old and --new must both be URLs without a path, such as https://203.0.113.7")
		}
		proxies = append(proxies, u)
	}
	if proxies[0].Scheme != proxies[1].Scheme {
		return nil, errors.New("--old and --new must have the same scheme")
	}
	return proxies, nil
}

// compare requests each URL from both proxies, and prints the differences.
func compare(ctx context.Context, w io.Writer, proxies []*url.URL, probes []string) error {
	if proxies == nil {
		return nil
	}
	differences := make([]string, len(probes))
	var group errgroup.Group
	group.SetLimit(concurrentProbes)
	for i, probe := range probes {
		group.Go(func() error {
			before, responded := describeResponse(ctx, proxies[0], probe)
			if after, _ := describeResponse(ctx, proxies[1], probe); before != after || !responded {
				differences[i] = fmt.Sprintf("differs: %s://%s: old: %s; new: %s", proxies[0].Scheme, probe, before, after)
			}
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	count := 0
	for _, difference := range differences {
		if difference != "" {
			say(w, "%s", difference)
			count++
		}
	}
	if count > 0 {
		return fmt.Errorf("the proxies differ for %d of %d requests", count, len(probes))
	}
	say(w, "The proxies agree on all requests (%d).", len(probes))
	return nil
}

// describeResponse returns what must be equal in the responses of both proxies. The probe has the
// Host and the SNI, but the connection goes only to the proxy. Redirects are not followed.
func describeResponse(ctx context.Context, proxy *url.URL, probe string) (text string, responded bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, proxy.Scheme+"://"+probe, nil)
	if err != nil {
		return err.Error(), false
	}
	if request.Host == "" { // a path of the default host
		request.Host, request.URL.Host = proxy.Hostname(), proxy.Host
	}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), proxy.Scheme)))
		},
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // the certificates are compared, and nothing confidential is sent
		DisableKeepAlives: true,
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "no response (" + err.Error() + ")", false
	}
	defer response.Body.Close()
	text = fmt.Sprint("status ", response.StatusCode)
	if location, err := response.Location(); err == nil {
		location.RawQuery = location.Query().Encode() // proxies escape different characters
		text += ", Location " + location.String()
	}
	if response.TLS != nil {
		text += fmt.Sprintf(", certificate %.8x", sha256.Sum256(response.TLS.PeerCertificates[0].Raw))
	}
	return text, true
}
