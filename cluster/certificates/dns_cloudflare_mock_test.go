package certificates

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const mockToken = "cfut_Zq3vXk9LmT2bRw8YhN5cJd7GsA4eUp6FoK1iVx0B12ab34cd"

// mockCloudflare is a transport that responds like Cloudflare's API, and never uses the network.
type mockCloudflare struct {
	t *testing.T

	mu      sync.Mutex
	zones   []cloudflareZone
	records map[string][]cloudflareRecord // by zone ID
	// requests are those that it has received, as "METHOD PATH".
	requests []string
	// intercept may respond in place of the API, and reports whether it did.
	intercept func(w http.ResponseWriter, r *http.Request) bool
}

// newMockCloudflare returns an account with active zones, whose IDs are their names.
func newMockCloudflare(t *testing.T, zones ...string) *mockCloudflare {
	m := &mockCloudflare{t: t, records: map[string][]cloudflareRecord{}}
	for _, name := range zones {
		m.zones = append(m.zones, cloudflareZone{ID: name, Name: name, Status: "active", Type: "full"})
	}
	return m
}

func (m *mockCloudflare) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	path, ok := strings.CutPrefix(r.URL.Path, "/client/v4")
	if !ok || r.URL.Scheme != "https" || r.URL.Host != "api.cloudflare.com" {
		m.t.Errorf("a request went to %s", r.URL)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests = append(m.requests, r.Method+" "+path)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /client/v4/zones", m.listZones)
	routes.HandleFunc("GET /client/v4/zones/{zone}/dns_records", m.listRecords)
	routes.HandleFunc("POST /client/v4/zones/{zone}/dns_records", m.createRecord)
	routes.HandleFunc("DELETE /client/v4/zones/{zone}/dns_records/{id}", m.deleteRecord)
	w := httptest.NewRecorder()
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch {
	case m.intercept != nil && m.intercept(w, r):
	case len(token) < 40 || strings.Trim(token, "0123456789abcdef") == "":
		mockFailure(w, 400, 6003, "Invalid request headers")
	case token != mockToken:
		mockFailure(w, 403, 9109, "Invalid access token")
	default:
		routes.ServeHTTP(w, r)
	}
	return w.Result(), nil
}

func mockFailure(w http.ResponseWriter, status, code int, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"success":false,"errors":[{"code":%d,"message":%q}],"messages":[],"result":null}`, code, message)
}

func mockSuccess(w http.ResponseWriter, result, info any) {
	_ = json.NewEncoder(w).Encode(map[string]any{"success": true, "errors": []any{}, "result": result, "result_info": info})
}

func mockPage[T any](w http.ResponseWriter, r *http.Request, all []T) {
	page, _ := strconv.Atoi(r.FormValue("page"))
	size, _ := strconv.Atoi(r.FormValue("per_page"))
	if page < 1 || size < 5 || size > 50 {
		mockFailure(w, 400, 1001, "Invalid pagination")
		return
	}
	items := append([]T{}, all[min((page-1)*size, len(all)):min(page*size, len(all))]...)
	mockSuccess(w, items, map[string]int{
		"page": page, "per_page": size, "count": len(items), "total_count": len(all), "total_pages": (len(all) + size - 1) / size,
	})
}

func (m *mockCloudflare) listZones(w http.ResponseWriter, r *http.Request) {
	mockPage(w, r, slices.DeleteFunc(slices.Clone(m.zones), func(z cloudflareZone) bool { return z.Name != r.FormValue("name") }))
}

func (m *mockCloudflare) listRecords(w http.ResponseWriter, r *http.Request) {
	mockPage(w, r, slices.DeleteFunc(slices.Clone(m.records[r.PathValue("zone")]), func(x cloudflareRecord) bool {
		return x.Name != r.FormValue("name") || x.Type != r.FormValue("type")
	}))
}

func (m *mockCloudflare) createRecord(w http.ResponseWriter, r *http.Request) {
	var in cloudflareRecord
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil || in.TTL < 60 || !strings.HasPrefix(in.Content, `"`) {
		m.t.Errorf("the record is %+v: %v", in, err)
	}
	zone := r.PathValue("zone")
	for _, x := range m.records[zone] {
		switch {
		case x.Name != in.Name:
		case x.Type == "CNAME":
			mockFailure(w, 400, 81054, "A CNAME record with that host already exists.")
			return
		case x.Content == in.Content:
			mockFailure(w, 400, 81058, "An identical record already exists.")
			return
		}
	}
	in.ID = fmt.Sprint("record", len(m.requests))
	m.records[zone] = append(m.records[zone], in)
	mockSuccess(w, in, nil)
}

func (m *mockCloudflare) deleteRecord(w http.ResponseWriter, r *http.Request) {
	zone, id := r.PathValue("zone"), r.PathValue("id")
	i := slices.IndexFunc(m.records[zone], func(x cloudflareRecord) bool { return x.ID == id })
	if i < 0 {
		mockFailure(w, 404, 81044, "Record does not exist.")
		return
	}
	m.records[zone] = slices.Delete(m.records[zone], i, i+1)
	mockSuccess(w, map[string]string{"id": id}, nil)
}

// contents returns the contents of a zone's records.
func (m *mockCloudflare) contents(zone string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []string
	for _, x := range m.records[zone] {
		all = append(all, x.Content)
	}
	return all
}

// failing returns an intercept that fails the requests whose path ends with suffix.
func failing(suffix string, status, code int, message string) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, suffix) {
			return false
		}
		mockFailure(w, status, code, message)
		return true
	}
}
