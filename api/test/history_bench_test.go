package api_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// loggingNode encodes commands as a real node does, and counts their bytes.
type loggingNode struct {
	*node
	logged int
}

func (n *loggingNode) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	data, err := proto.Marshal(n.State().Compact(c))
	if err != nil {
		return nil, err
	}
	part := &fsmpb.PutPart{Id: []byte("1"), Parts: 1, Data: data, Compressed: len(data) > 256<<10}
	if part.Compressed {
		part.Data = s2.Encode(nil, data)
	}
	n.logged += len(part.Data)
	return n.node.Propose(ctx, &fsmpb.Command{Op: &fsmpb.Command_PutPart{PutPart: part}})
}

// BenchmarkHistory adds hosts to a large fleet. Run it with -benchtime=110x.
func BenchmarkHistory(b *testing.B) {
	route := func(name string) string { return httpRoute(name, strings.Replace(toWeb, "web", name, 1)) }
	site := func(name string) string {
		return gatewayObject("ListenerSet", name, fmt.Sprintf(`{"parentRef":{"name":"public"},"listeners":[{"name":"https","port":443,`+
			`"protocol":"HTTPS","hostname":"%s.example.com","tls":{"certificateRefs":[{"name":%[1]q}]}}]}`, name)) + "," +
			strings.Replace(route(name), `"parentRefs":[`, fmt.Sprintf(`"parentRefs":[{"kind":"ListenerSet","name":%q},`, name), 1)
	}
	b.Run("routes", func(b *testing.B) { benchmarkHistory(b, 3000, route) })
	b.Run("sites", func(b *testing.B) { benchmarkHistory(b, 1000, site) })
}

func benchmarkHistory(b *testing.B, hosts int, documents func(name string) string) {
	n := &loggingNode{node: newNode(newLedger())}
	server, err := api.New(api.Config{}, api.Deps{Log: slog.New(slog.DiscardHandler), Cluster: n, Resources: resource.New()})
	if err != nil {
		b.Fatal(err)
	}
	added := 0
	add := func(count int, objects ...string) {
		for range count {
			added++
			name := fmt.Sprint("h", added*7919%100_000)
			objects = append(objects, documents(name))
			n.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
				Tenant: "default", Name: name, Sealed: []byte(name), KeyId: "k", Hash: []byte(name), Info: &fsmpb.SecretInfo{Kind: "tls_certificate"},
			}}})
		}
		body := strings.NewReader(withDocuments("", objects...))
		req, w := httptest.NewRequest(http.MethodPost, "http://localhost"+applyPath+"edge", body), httptest.NewRecorder()
		req.Header.Set("Content-Type", wire.MediaJSON)
		if server.Handler().ServeHTTP(w, req); w.Code != http.StatusOK {
			b.Fatalf("%.1000s", w.Body)
		}
	}
	cpu := func() int64 {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
		return u.Utime.Nano() + u.Stime.Nano()
	}
	add(hosts, strings.Replace(gatewayWith(plainListener), `"listeners"`, `"allowedListeners":{"namespaces":{"from":"Same"}},"listeners"`, 1))
	logged, start := n.logged, cpu()
	for b.Loop() {
		add(1)
	}
	b.ReportMetric(float64(cpu()-start)/1e6/float64(b.N), "cpu-ms/op")
	b.ReportMetric(float64(n.logged-logged)/1024/float64(b.N), "log-KiB/op")
	b.ReportMetric(float64(len(slices.Collect(n.State().Revisions("default", "edge", 0)))), "revisions")
	b.ReportMetric(float64(n.State().Used().History)/(1<<20), "history-MiB")
	_, size, err := fsm.Measure(n.State().WriteSnapshot)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(size)/(1<<20), "snapshot-MiB")
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	b.ReportMetric(float64(stats.HeapAlloc)/(1<<20), "live-MiB")
	runtime.KeepAlive(server)
}
