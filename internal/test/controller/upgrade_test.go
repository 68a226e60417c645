//go:build full

package controller

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// No released translator differs from this one, so a reverse proxy reports the upgrade.
func TestRetranslationIsSeparateChange(t *testing.T) {
	s := running(t)
	s.stop()
	s.route("after-upgrade", to("a"))

	var mu sync.Mutex
	var changes []wire.ChangeSet
	node := httputil.NewSingleHostReverseProxy(must(url.Parse(s.nodes.URLs()[0])))
	node.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method != http.MethodGet || !strings.HasSuffix(r.Request.URL.Path, "/fleets/"+s.fleet) || r.StatusCode != http.StatusOK {
			return nil
		}
		defer r.Body.Close()
		var fleet wire.Fleet
		err := json.NewDecoder(r.Body).Decode(&fleet)
		fleet.NeedsRetranslation = true // even afterwards, as if its rollout had been rolled back
		r.Body = io.NopCloser(bytes.NewReader(must(json.Marshal(fleet))))
		r.Header.Del("Content-Length")
		return err
	}
	upgraded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept-Encoding")
		if strings.HasSuffix(r.URL.Path, "/changes") {
			body, _ := io.ReadAll(r.Body) // the node refuses an incomplete one
			r.Body = io.NopCloser(bytes.NewReader(body))
			var set wire.ChangeSet
			if json.Unmarshal(body, &set) == nil {
				mu.Lock()
				changes = append(changes, set)
				mu.Unlock()
			}
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(upgraded.Close)

	s.start("--server", upgraded.URL)
	s.wantResponse("after-upgrade", "a")
	s.wantEvent("edge", "Retranslated")
	mu.Lock()
	defer mu.Unlock()
	if first, last := changes[0], changes[len(changes)-1]; !first.Retranslate || first.Documents != nil || last.Retranslate {
		t.Errorf("the first change is %+v, and the last one %+v", first, last)
	}
}
