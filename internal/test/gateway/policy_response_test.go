//go:build full

package gateway

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"
)

func (policies) CompressedResponses() []scenario {
	const browser = "gzip, deflate, br, zstd"
	get := func(host, accept, want string) call {
		return call{
			url: "http://" + host + ".test/", header: headers{"Accept-Encoding: " + accept},
			want: "200", gotHeader: headers{"Content-Encoding: " + want},
		}
	}
	return []scenario{{
		name: "preference, ranges and ETags", thenOnOldest: true,
		setup: func(t *testing.T, f *fleet) {
			f.serve(t, "files", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("ETag", `"v1"`)
				http.ServeContent(w, r, "a.html", time.Time{}, strings.NewReader(strings.Repeat("x", 2000)))
			}))
		},
		documents: httpGateway + trafficTo("files", "zstd", "compression: [{type: Zstd}, {type: Brotli}, {type: Gzip}]") +
			trafficTo("files", "br", "compression: [{type: Brotli}, {type: Gzip}]") +
			trafficTo("files", "gzip", "compression: [{type: Gzip}, {type: Zstd}]"),
		calls: []call{
			get("zstd", browser, "zstd"), get("zstd", "gzip, zstd;q=0.5", "gzip"), get("zstd", "br", "br"),
			get("br", browser, "br"), get("br", "zstd, gzip", "gzip"), get("br", "zstd", ""),
			get("gzip", "zstd, gzip", "gzip"), get("gzip", "br, zstd", "zstd"),
		},
		then: func(t *testing.T, f *fleet) {
			etag := `ETag: W/"v1"`
			if f.lacks(t, "1.38", trafficTo("a", "new", "compression: [{type: Gzip}]"), "removes the ETag") {
				etag = "ETag"
			}
			for encoding, magic := range map[string]string{"gzip": "\x1f\x8b", "zstd": "\x28\xb5\x2f\xfd"} {
				url, accept := "http://gzip.test/", "Accept-Encoding: "+encoding
				f.check(t,
					call{url: url, header: headers{accept}, want: "200", gotHeader: headers{etag}, gotBody: magic},
					call{url: url, header: headers{accept, `If-None-Match: W/"v1"`}, want: "304"},
					call{url: url, header: headers{accept, "Range: bytes=0-999"}, want: "206", gotHeader: headers{"Content-Encoding", `ETag: "v1"`}},
				)
			}
		},
	}}
}

func (policies) RetryAfter() []scenario {
	const (
		early = `metadata: {annotations: {ecp.internal/settings: '{"rateLimit": {"beforeLogin": true}}'}}` + "\n"
		rule  = "rateLimit: {local: {rules: [{limit: {requests: 7, unit: Day}, clientSelectors: [{sourceCIDR: {type: Distinct, value: 0.0.0.0/0}}]}"
		mixed = rule + ", {limit: {requests: 1, unit: Year}}]}}"
	)
	return []scenario{{
		name: "waits", thenOnOldest: true,
		documents: httpGateway + trafficTo("a", "late", rule+"]}}") + trafficTo("a", "early", early+rule+"]}}") + trafficTo("a", "mixed", mixed),
		calls:     []call{{url: "http://late.test/", want: "a", gotHeader: headers{"Retry-After"}}},
		then: func(t *testing.T, f *fleet) {
			older := f.lacks(t, "1.40", trafficTo("a", "new", mixed), "Retry-After")
			for host, want := range map[string]bool{"late": true, "early": true, "mixed": !older} {
				var r result
				for range 8 {
					r = f.send(t.Context(), call{url: "http://" + host + ".test/"})
				}
				wait, _ := strconv.Atoi(r.header.Get("Retry-After"))
				if r.outcome != "429" || (wait > 10_000 && wait <= 12_343) != want {
					t.Errorf("%s responds with %s and %v", host, r.outcome, r.header)
				}
			}
		},
	}}
}
