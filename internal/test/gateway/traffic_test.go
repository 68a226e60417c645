package gateway

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestLiveTrafficNamesTheCause(t *testing.T) {
	f := newFleet(t, "traffic-"+strings.ToLower(rand.Text()), nil)
	options := bootstrap.Options{Proxy: f.name, Fleet: f.name, XDS: cluster.XDS(), MetricsInterval: 200 * time.Millisecond}
	f.envoy = must(startProxy(t.Context(), f.name, launch.EnvoyOptions{Bootstrap: must(bootstrap.Envoy(options)), Dir: t.TempDir()}))
	t.Cleanup(f.envoy.Kill)

	expired := httptest.NewUnstartedServer(backends["a"])
	expired.TLS = &tls.Config{Certificates: []tls.Certificate{certs["expired"].Certificate}}
	expired.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	expired.StartTLS()
	defer expired.Close()

	const ca = `caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}], `
	f.change(t, f.update(httpGateway+caBundles+tlsService("misnamed", ca+"hostname: other.test")+
		strings.Replace(tlsService("expired.shop", ca+"hostname: backend.test"),
			"endpoints: 80=tls-a", fmt.Sprintf("addresses: %q", expired.Listener.Addr()), 1)+`
--- GRPCRoute app
rules: [{to: a}, {matches: [{method: {service: broken}}], to: b}]`))

	want := []string{
		"gateway/default/a/80/http2 healthy ",
		"gateway/default/b/80/http2 failing % gRPC errors",
		"gateway/default/expired.shop/80/http failing % 5xx: the backend's TLS certificate is expired or not trusted",
		"gateway/default/misnamed/80/http failing % 5xx: the backend's TLS certificate is for another name",
	}
	testkit.Eventually(t, "live traffic shows the failures", func() error {
		f.check(t,
			call{url: "grpc://x.test/s/M", want: "a"}, call{url: "grpc://x.test/broken/Fail", want: "Internal"},
			call{url: "http://expired.shop.test/", want: "503"}, call{url: "http://misnamed.test/", want: "503"},
		)
		traffic := must(api.FleetTraffic(t.Context(), f.name, client.TrafficOptions{Window: time.Minute}))
		var got []string
		for _, c := range traffic.Clusters {
			// The percentage is lower if a report has a request, but not yet its failure.
			got = append(got, c.Name+" "+c.Health+" "+strings.TrimLeft(c.Reason, "0123456789."))
		}
		if slices.Sort(got); !slices.Equal(got, want) || traffic.Health != wire.TrafficFailing {
			return fmt.Errorf("the fleet is %s, with the clusters %q", traffic.Health, got)
		}
		return nil
	})
}
