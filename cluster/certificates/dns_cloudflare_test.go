package certificates

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var shopRecord = record{name: "_acme-challenge.shop.int.Example.com.", value: "ours"}

const shopRecordName = "_acme-challenge.shop.int.example.com"

func mustWrite(t *testing.T, c *cloudflare, r record, there bool) {
	t.Helper()
	if err := c.write(t.Context(), r, there); err != nil {
		t.Fatal(err)
	}
}

// TestCloudflareRemovesOnlyItsRecord: the record is on the third page, after a change of leader.
func TestCloudflareRemovesOnlyItsRecord(t *testing.T) {
	t.Parallel()
	m := newMockCloudflare(t, "example.com")
	for i := range 2*cloudflarePageSize + 1 {
		other := cloudflareRecord{ID: fmt.Sprint(i), Type: "TXT", Name: shopRecordName, Content: fmt.Sprintf(`"ours%d"`, i)}
		m.records["example.com"] = append(m.records["example.com"], other)
	}
	others := m.contents("example.com")
	mustWrite(t, newCloudflare(m, mockToken, ""), shopRecord, true)
	next := newCloudflare(m, mockToken, "")
	mustWrite(t, next, shopRecord, true)
	if got := m.contents("example.com")[len(others):]; !slices.Equal(got, []string{`"ours"`}) {
		t.Fatalf("the new records are %v", got)
	}
	unquoted := cloudflareRecord{ID: "unquoted", Type: "TXT", Name: shopRecordName, Content: "ours"}
	m.records["example.com"] = append(m.records["example.com"], unquoted)
	for range 2 {
		mustWrite(t, next, shopRecord, false)
		if got := m.contents("example.com"); !slices.Equal(got, others) {
			t.Fatalf("the zone has %v", got)
		}
	}
}

func TestCloudflareRequestCount(t *testing.T) {
	t.Parallel()
	m := newMockCloudflare(t, "example.com")
	c := newCloudflare(m, mockToken, "")
	apex := record{name: "_acme-challenge.example.com.", value: "apex"}
	wildcard := record{name: apex.name, value: "wildcard"}
	mustWrite(t, c, apex, true)
	mustWrite(t, c, wildcard, true)
	mustWrite(t, c, apex, false)
	if got := m.contents("example.com"); !slices.Equal(got, []string{`"wildcard"`}) {
		t.Errorf("the zone has %v", got)
	}
	clear(m.records) // somebody else was faster
	mustWrite(t, c, wildcard, false)
	if len(m.requests) != 6 {
		t.Errorf("want two lookups of the zone and two requests for each record: %q", m.requests)
	}
}

func TestCloudflareFindsTheZone(t *testing.T) {
	t.Parallel()
	parent := cloudflareZone{ID: "parent", Name: "example.com", Status: "active"}
	right := func(name string) cloudflareZone { return cloudflareZone{ID: "right", Name: name, Status: "active"} }
	moved := cloudflareZone{ID: "moved", Name: "example.com", Status: "moved"}
	for name, c := range map[string]struct {
		zones   []cloudflareZone
		setting string
		scoped  bool
	}{
		"internal subdomain":  {zones: []cloudflareZone{right("example.com"), {ID: "similar", Name: "ample.com"}}},
		"subdomain zone":      {zones: []cloudflareZone{parent, right("int.example.com")}},
		"zone of the record":  {zones: []cloudflareZone{parent, right(shopRecordName)}},
		"pending subdomain":   {zones: []cloudflareZone{{Name: "int.example.com", Status: "pending"}, right("example.com")}},
		"internal zone":       {zones: []cloudflareZone{{Name: "example.com", Type: "internal"}, right("example.com")}},
		"on the second page":  {zones: append(slices.Repeat([]cloudflareZone{moved}, cloudflarePageSize), right("example.com"))},
		"explicit zone":       {zones: []cloudflareZone{{Name: "int.example.com"}, right("example.com")}, setting: "example.com"},
		"other names refused": {zones: []cloudflareZone{right("example.com")}, scoped: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMockCloudflare(t)
			m.zones = c.zones
			m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				refused := c.scoped && r.URL.Query().Get("name") != "example.com"
				return refused && failing("/zones", 403, 0, "Actor requires permission to list zones")(w, r)
			}
			mustWrite(t, newCloudflare(m, mockToken, c.setting), shopRecord, true)
			if len(m.records["right"]) != 1 {
				t.Errorf("the records are %v", m.records)
			}
		})
	}
}

// responding returns an intercept that gives every request the same response.
func responding(status int, body string, header ...string) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, _ *http.Request) bool {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
		return true
	}
}

func TestCloudflareErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		token, zone string
		account     []cloudflareZone
		intercept   func(http.ResponseWriter, *http.Request) bool
		want        string
	}{
		"invalid token":  {token: mockToken + "x", want: "(error 9109: Invalid access token); check that the token is active"},
		"Global API Key": {token: strings.Repeat("0a", 22), want: "not the Global API Key"},
		"IP filter":      {intercept: failing("", 403, 9109, "Cannot use the access token from location: 192.0.2.1"), want: "192.0.2.1"},
		"no Zone Read":   {intercept: failing("/zones", 403, 0, "requires permission"), want: "Zone > Zone > Read"},
		"no DNS Edit":    {intercept: failing("/dns_records", 403, 10000, "Authentication error"), want: "Zone > DNS > Edit"},
		"unknown zone":   {account: []cloudflareZone{{Name: "example.org"}}, want: "no zone that contains " + shopRecordName},
		"pending zone":   {account: []cloudflareZone{{Name: "example.com", Status: "pending"}}, want: "example.com is pending"},
		"partial zone":   {account: []cloudflareZone{{Name: "example.com", Type: "partial"}}, want: "does not serve its public DNS"},
		"wrong zone":     {zone: "int.example.com", want: "no zone named int.example.com: correct --dns-zone"},
		"outside zone":   {zone: "ample.com", want: "outside the issuer's zone"},
		"hidden CNAME":   {intercept: failing("/dns_records", 400, 81054, "A CNAME record exists."), want: "--dns-resolver"},
		"full zone":      {intercept: failing("/dns_records", 400, 81045, "Record quota exceeded."), want: "delete unused records"},
		"failure as 200": {intercept: failing("/dns_records", 200, 1004, "DNS Validation Error"), want: "error 1004"},
		"HTML":           {intercept: responding(403, "<html>"+mockToken), want: "status 403 (not a response of its API)"},
		"HTML as 200":    {intercept: responding(200, "<html>"), want: "not a response of its API"},
		"other result":   {intercept: responding(200, `{"success":true,"result":"`+mockToken+`"}`), want: "unexpected format"},
		"redirect":       {intercept: responding(307, "", "Location", "https://other.example/"), want: "status 307"},
		"huge":           {intercept: responding(200, strings.Repeat(" ", maxAnswer+1)), want: "too large"},
		"endless":        {intercept: responding(200, `{"success":true,"result":[{}],"result_info":{"total_pages":999}}`), want: "pages"},
		"echo":           {intercept: failing("", 400, 1, "bad\nBearer "+mockToken+"!"), want: "bad Bearer [redacted]!"},
		"partial echo":   {intercept: failing("", 400, 1, strings.ToUpper(mockToken[:30])), want: "[redacted]"},
		"echo in header": {intercept: responding(307, "", "Location", "://"+mockToken), want: "[redacted]"},
		"error chain": {
			intercept: responding(400, `{"errors":[{"code":1004,"message":"DNS Validation Error",`+
				`"error_chain":[{"code":9021,"message":"Invalid TTL","error_chain":[{"code":1,"message":"`+mockToken+`"}]}]}]}`),
			want: "DNS Validation Error, caused by error 9021: Invalid TTL, caused by error 1: [redacted]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMockCloudflare(t, "example.com")
			m.intercept = c.intercept
			if c.account != nil {
				m.zones = c.account
			}
			token := cmp.Or(c.token, mockToken)
			got := fmt.Sprint(newCloudflare(m, token, c.zone).write(t.Context(), shopRecord, true))
			if !strings.Contains(got, c.want) || strings.Contains(got, token[5:20]) {
				t.Errorf("the error is %q, want %q and no token", got, c.want)
			}
			if c.token != "" && len(m.requests) != 1 {
				t.Errorf("a rejected token was sent again: %q", m.requests)
			}
		})
	}
}

func TestCloudflareReportsFailedRemoval(t *testing.T) {
	t.Parallel()
	m := newMockCloudflare(t, "example.com")
	m.intercept = failing("/dns_records", 403, 10000, "Authentication error")
	if err := newCloudflare(m, mockToken, "").write(t.Context(), shopRecord, false); err == nil {
		t.Error("a record that could not be looked up counts as removed")
	}
}

func TestCloudflareRateLimitsAndOutages(t *testing.T) {
	t.Parallel()
	const throttled = `{"success":false,"errors":[{"code":971,"message":"Please wait"}]}`
	for name, c := range map[string]struct {
		response           func(http.ResponseWriter, *http.Request) bool
		times              int
		fails              bool
		waited, retryAfter time.Duration
	}{
		"short limit":   {response: responding(429, throttled, "Retry-After", "4"), times: 2, waited: 8 * time.Second},
		"brief outage":  {response: responding(502, "<html>"), times: 2, waited: 3 * time.Second},
		"long outage":   {response: responding(521, "<html>"), times: 3, fails: true, waited: 3 * time.Second},
		"long limit":    {response: responding(429, throttled, "Retry-After", "200"), times: 1, fails: true, retryAfter: 200 * time.Second},
		"limit in HTML": {response: responding(429, "<html>"), times: 1, fails: true, retryAfter: 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMockCloudflare(t, "example.com")
				m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
					return len(m.requests) <= c.times && c.response(w, r)
				}
				client, start := newCloudflare(m, mockToken, ""), time.Now()
				err := client.write(t.Context(), shopRecord, true)
				if (err != nil) != c.fails || time.Since(start) != c.waited || client.api.retryAfter() != c.retryAfter {
					t.Errorf("after %v, with a pause of %v: %v", time.Since(start), client.api.retryAfter(), err)
				}
				if c.retryAfter == 0 {
					return
				}
				if err := client.write(t.Context(), shopRecord, false); err == nil || len(m.requests) != c.times {
					t.Errorf("requests during the pause: %q, %v", m.requests, err)
				}
			})
		})
	}
}

// silentTransport never responds.
type silentTransport struct{}

func (silentTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, errors.New("no response")
}

func TestCloudflareTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		err := newCloudflare(silentTransport{}, mockToken, "").write(t.Context(), shopRecord, true)
		if !strings.Contains(fmt.Sprint(err), "cannot reach Cloudflare") || time.Since(start) != maxServerAnswer {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

func FuzzCloudflareRedact(f *testing.F) {
	f.Add("Bearer ", "\x1b[0m\n")
	f.Add(strings.Repeat("x ", 140), "%20")
	f.Fuzz(func(t *testing.T, before, after string) {
		got := newCloudflareAPI(silentTransport{}, mockToken).redact(before + mockToken + after)
		if strings.Contains(got, mockToken[:12]) || strings.ContainsAny(got, "\n\x1b") {
			t.Errorf("got %q", got)
		}
	})
}
