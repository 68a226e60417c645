package api_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/cputime"
)

// manyProxies returns a state with 10,000 proxies.
func manyProxies() *ledger {
	l := newLedger()
	l.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
	report := &fsmpb.ReportProxies{Node: "n1", NodeStart: 1, Batch: 1}
	for i := range 10_000 {
		report.Reports = append(report.Reports, &fsmpb.ProxyReport{
			Tenant: "default", Id: fmt.Sprint("proxy-", i), Stream: uint64(i + 1),
			Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{
				Fleet: "edge", Protocol: "delta", Build: "1.40.0",
				Credential: &fsmpb.Certificate{NotAfter: time.Now().Add(time.Duration(1+i*7919%10_000) * time.Hour).UnixNano()},
			}},
		})
	}
	l.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: report}})
	return l
}

func handlerOf(b *testing.B, l *ledger, c api.Config) http.Handler {
	b.Helper()
	var synced []*fsmpb.ProxySync
	for i := range 10_000 {
		synced = append(synced, is(fmt.Sprint("proxy-", i*7919%10_000), fsmpb.ProxySync_SYNCED, 0))
	}
	n := newNode(l)
	n.answers(syncs("n1", synced...))
	server, err := api.New(c, api.Deps{
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Cluster: n, Resources: plainResources{},
	})
	if err != nil {
		b.Fatal(err)
	}
	return server.Handler()
}

const proxyPath = "/api/v1/tenants/default/proxies/proxy-5000"

// BenchmarkReads measures REST requests for proxies.
func BenchmarkReads(b *testing.B) {
	server := handlerOf(b, manyProxies(), api.Config{})
	for _, c := range []struct{ name, path string }{
		{"proxy", proxyPath},
		{"page", "/api/v1/tenants/default/proxies?limit=100"},
		{"status", fleetPath + "/status"},
		{"expiries", "/api/v1/tenants/default/expiries"},
		{"search", "/api/v1/tenants/default/proxies?search=nothing"},
		{"fleet", fleetPath},
	} {
		b.Run(c.name, func(b *testing.B) {
			cputime.Loop(b, func() {
				w := httptest.NewRecorder()
				server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost"+c.path, http.NoBody))
				if w.Code != http.StatusOK {
					b.Fatalf("%d: %s", w.Code, w.Body)
				}
			})
		})
	}
}

// BenchmarkAuthorizedReads compares the same read on servers with and without authentication. The
// median of each is not affected by what else runs on the machine.
func BenchmarkAuthorizedReads(b *testing.B) {
	l := manyProxies()
	guarded := handlerOf(b, l, api.Config{Signed: api.Signed{Secrets: [][]byte{[]byte(secret)}}})
	root := mint(b, "root", "", "admin")
	serve := func(on http.Handler, token string, r *http.Request) (took time.Duration, body []byte) {
		r.Header.Set("Authorization", token)
		w := httptest.NewRecorder()
		began := time.Now()
		on.ServeHTTP(w, r)
		took = time.Since(began)
		if w.Code >= http.StatusBadRequest {
			b.Fatalf("%d: %s", w.Code, w.Body)
		}
		return took, w.Body.Bytes()
	}
	put := httptest.NewRequest(http.MethodPut, tokenPath+"bench", strings.NewReader(`{"role":"viewer"}`))
	put.Header.Set("Content-Type", "application/json")
	_, raw := serve(guarded, root, put)
	var made wire.TokenMade
	if err := json.Unmarshal(raw, &made); err != nil {
		b.Fatal(err)
	}
	callers := []struct {
		name, token string
		on          http.Handler
		took        []time.Duration
	}{
		{name: "open", on: handlerOf(b, l, api.Config{})},
		{name: "signed", on: guarded, token: mint(b, "ann", "default", "viewer")},
		{name: "token", on: guarded, token: "Bearer " + made.Token},
	}
	for b.Loop() {
		for i := range callers {
			c := &callers[i]
			took, _ := serve(c.on, c.token, httptest.NewRequest(http.MethodGet, "http://localhost"+proxyPath, http.NoBody))
			c.took = append(c.took, took)
		}
	}
	var open float64
	for _, c := range callers {
		slices.Sort(c.took)
		median := float64(c.took[len(c.took)/2])
		if c.name == "open" {
			open = median
			b.ReportMetric(open, "ns/op")
			continue
		}
		b.ReportMetric(median/open, c.name+"/open")
	}
}
