//go:build full

package gateway

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
)

// BenchmarkUploadMemory reports how much four concurrent uploads raise Envoy's peak resident memory.
func BenchmarkUploadMemory(b *testing.B) {
	const size = 190_000_000
	zeros := must(os.Open("/dev/zero"))
	defer zeros.Close()
	for _, c := range []struct {
		name, policy string
		length       int64
	}{
		{"buffered", "requestBuffer: {limit: 200M}", size}, {"declared", bodyLimit(`"200M"`), size}, {"chunked", bodyLimit(`"200M"`), -1},
	} {
		b.Run(c.name, func(b *testing.B) {
			f := newFleet(b, c.name, must(startProxy(b.Context(), c.name, launch.EnvoyOptions{Dir: b.TempDir()})))
			defer f.envoy.Kill()
			f.change(b, f.update(httpGateway+trafficTo("a", "files", c.policy)))
			peak := func() float64 {
				_, rest, _ := strings.Cut(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", f.envoy.Pid())))), "VmHWM:")
				return must(strconv.ParseFloat(strings.Fields(rest)[0], 64)) / 1024
			}
			before, upload := peak(), call{url: "http://files.test/"}
			for b.Loop() {
				var uploads sync.WaitGroup
				for range 4 {
					uploads.Go(func() {
						request := must(http.NewRequest(http.MethodPut, upload.url, io.LimitReader(zeros, size)))
						request.ContentLength = c.length
						response, err := f.transport(upload).RoundTrip(request)
						if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
							b.Errorf("got %v: %v", response, err)
						}
					})
				}
				uploads.Wait()
			}
			b.ReportMetric(peak()-before, "MiB")
		})
	}
}
