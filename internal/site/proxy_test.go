package site

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestNormalizeProxyOptions(t *testing.T) {
	// Each patch gives a patch, or an error with a text.
	for body, want := range map[string]string{
		`{"trusted_proxies":["10.1.2.3/8"," 10.0.0.0/8","::1"]}`:        `{"trusted_proxies":["10.0.0.0/8","::1/128"]}`,
		`{"trusted_proxies":["::ffff:10.0.0.1","::ffff:10.2.0.0/112"]}`: `{"trusted_proxies":["10.0.0.1/32","10.2.0.0/16"]}`,
		`{"trusted_proxies":["none"]}`:                                  `{"trusted_proxies":null}`,
		`{"trusted_proxies":["-none"]}`:                                 "is not a range",
		`{"trusted_proxies":["none","10.0.0.1"]}`:                       "must be an IP address",
		`{"trusted_proxies":["fe80::1%eth0"]}`:                          "must be an IP address",
		`{"proxy_headers":"keep"}`:                                      "must be set or remove",
		`{"idle_timeout":"90s"}`:                                        `{"idle_timeout":"1m30s"}`,
		`{"idle_timeout":"1.5H"}`:                                       `{"idle_timeout":"1h30m"}`,
		`{"idle_timeout":"1d 30 min"}`:                                  `{"idle_timeout":"24h30m"}`,
		`{"idle_timeout":"0m"}`:                                         `{"idle_timeout":"0s"}`,
		`{"idle_timeout":"3600"}`:                                       "such as 3600s",
		`{"idle_timeout":"1h30"}`:                                       "must be a duration",
		`{"idle_timeout":"-1h"}`:                                        "must be a duration",
		`{"idle_timeout":"0.0001s"}`:                                    "between 1ms",
		`{"idle_timeout":"9999999999999999999999d"}`:                    "between 1ms",
		`{"upgrade":["SPDY/3.1","WebSocket","DERP","derp"]}`:            `{"upgrade":["derp","spdy/3.1"]}`,
		`{"upgrade":["websocket"]}`:                                     `{"upgrade":null}`,
		`{"upgrade":["-WebSocket"]}`:                                    "always allowed",
		`{"upgrade":["-derp","-websocket"]}`:                            "always allowed",
		`{"upgrade":["H2C"]}`:                                           "any HTTP/2 request",
		`{"upgrade":["h2c-14"]}`:                                        "any HTTP/2 request",
		`{"upgrade":["HTTP/2.0"]}`:                                      "any HTTP/2 request",
		`{"upgrade":["CONNECT"]}`:                                       "TCPRoute",
		`{"upgrade":["TLS/1.2"]}`:                                       "ignore that offer",
		`{"upgrade":["derp, h2c"]}`:                                     "one value",
	} {
		var patch wire.SitePatch
		if err := json.Unmarshal([]byte(body), &patch); err != nil {
			t.Fatal(err)
		}
		errs := Normalize(&patch)
		got, _ := json.Marshal(patch)
		if errs != nil {
			got = []byte(errs[0].Detail)
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s gives %s, want %s", body, got, want)
		}
	}
}

func FuzzProxyOptions(f *testing.F) {
	for _, seed := range []string{"1h30m", "99999h", "1.5 days", "::ffff:10.0.0.0/104", "none", "SPDY/3.1", "-0", "-10.0.0.1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, spec := range []wire.SiteSpec{{IdleTimeout: text}, {TrustedProxies: []string{text}}, {Upgrade: []string{text}}} {
			once := wire.SitePatch{SiteSpec: spec}
			if Normalize(&once) != nil {
				continue
			}
			twice := once
			if errs := Normalize(&twice); errs != nil || !reflect.DeepEqual(once, twice) {
				t.Errorf("%q gives %+v, and then %+v %v", text, once, twice, errs)
			}
			if _, err := time.ParseDuration(once.IdleTimeout); err != nil && once.IdleTimeout != "" {
				t.Error(err)
			}
		}
	})
}

// keepsDocuments checks that a function leaves the documents as they were.
func (f *fleet) keepsDocuments(change func()) {
	f.t.Helper()
	before := maps.Clone(f.stored)
	change()
	if !maps.EqualFunc(f.stored, before, slices.Equal) {
		f.t.Fatalf("the documents are\n%s\nwant\n%s", f.stored, before)
	}
}

// failsWith checks that a patch is refused with a text.
func (f *fleet) failsWith(body, text string) {
	f.t.Helper()
	if err := f.try(body, true); err == nil || !strings.Contains(err.Error(), text) {
		f.t.Fatalf("%s gives %v, want %q", body, err, text)
	}
}

func TestProxyOptionsAreReversible(t *testing.T) {
	for field, value := range map[string]string{
		"trusted_proxies": `["10.0.0.0/8","::1/128"]`, "proxy_headers": `"remove"`, "idle_timeout": `"1h30m"`, "upgrade": `["derp"]`,
	} {
		f := newFleet(t)
		item := fmt.Sprintf("%q:%s", field, value)
		f.keepsDocuments(func() {
			f.patch("{" + item + "}")
			if got, _ := json.Marshal(f.result.Spec); !strings.Contains(string(got), item) {
				t.Errorf("the spec %s lacks %s", got, item)
			}
			f.keepsDocuments(func() { f.patch("{" + item + "}") })
			f.patch(`{}`, field)
		})
	}
}

func TestTunnelOptionsKeepEdits(t *testing.T) {
	const policyID = "BackendTrafficPolicy/default/a.test"
	f := newFleet(t)
	f.patch(`{"idle_timeout": "1h", "upgrade": ["derp"]}`)
	f.edit(policyID, `"1h"`, `"3600s","requestTimeout":"5s"`)
	f.edit(policyID, `{"type":"websocket"},{"type":"derp"}`, `{"type":"DERP"},{"type":"h2c"}`)
	f.keepsDocuments(func() { f.patch(`{"idle_timeout": "1h", "upgrade": ["derp"]}`) })
	f.patch(`{"upgrade": ["tcp"]}`, "idle_timeout")
	f.has(policyID, `"timeout":{"http":{"requestTimeout":"5s"}}`, `[{"type":"websocket"},{"type":"tcp"}]`)
}

func TestTrustedProxiesBelongToTheGateway(t *testing.T) {
	const other = "Gateway/infra/other"
	f := newFleet(t)
	f.patch(`{"trusted_proxies": ["10.0.0.1"]}`)
	f.patch(`{"gateway": "infra/other"}`)
	f.has(other, `"ecp.internal/trusted-proxies":"10.0.0.1/32"`)

	f.stored["ListenerSet/default/b"] = []byte(`{"kind": "ListenerSet", "metadata": {"name": "b", "namespace": "default"}, ` +
		`"spec": {"parentRef": {"name": "other", "namespace": "infra"}}}`)
	f.patch(`{"trusted_proxies": ["none"]}`)
	f.has(other, "!trusted-proxies")
	if n := fmt.Sprint(f.result.Notices); !strings.Contains(n, "for all sites") {
		t.Errorf("the notices are %s", n)
	}

	f.patch(`{"gateway": "default/expose", "trusted_proxies": ["10.0.0.2"]}`)
	f.patch(`{"gateway": "infra/other"}`)
	if n := fmt.Sprint(f.result.Notices); !strings.Contains(n, "now none instead of 10.0.0.2/32") {
		t.Errorf("the notices are %s", n)
	}

	f.edit(other, `"metadata":{`, `"metadata":{"annotations":{"ecp.internal/trusted-hops":"1"},`)
	f.failsWith(`{"trusted_proxies": ["10.0.0.1"]}`, "trusted-hops")
	f.edit(other, `"`+wire.LabelExpose+`"`, `"team"`)
	f.failsWith(`{"trusted_proxies": ["10.0.0.1"]}`, "expose did not create")
	f.keepsDocuments(func() { f.patch(`{}`, "trusted_proxies") })
}

func TestATrustedProxyIsRemovedFromTheChosenGateway(t *testing.T) {
	const other = "Gateway/infra/other"
	f := newFleet(t)
	f.patch(`{"gateway": "infra/other", "trusted_proxies": ["10.0.0.1", "10.0.0.3"]}`)
	f.stored["ListenerSet/default/b"] = []byte(`{"kind": "ListenerSet", "metadata": {"name": "b", "namespace": "default"}, ` +
		`"spec": {"parentRef": {"name": "other", "namespace": "infra"}}}`)
	f.patch(`{"gateway": "default/expose", "trusted_proxies": ["10.0.0.1", "10.0.0.2"]}`)
	f.patch(`{"gateway": "infra/other", "trusted_proxies": ["-10.0.0.1"]}`)
	f.has(other, `trusted-proxies":"10.0.0.3/32"`)
}

func TestProxyHeadersWithTrustedHops(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"proxy_headers": "remove"}`)
	f.edit(defaultGateway, `"metadata":{`, `"metadata":{"annotations":{"ecp.internal/trusted-hops":"1"},`)
	f.keepsDocuments(func() { f.patch(`{}`, "proxy_headers") })
	if mode := f.result.Spec.ProxyHeaders; mode != "" {
		t.Errorf("the mode is %s", mode)
	}
	f.failsWith(`{"proxy_headers": "remove"}`, "trusted-hops")
	f.patch(`{"gateway": "infra/other"}`)
	if mode := f.result.Spec.ProxyHeaders; mode != wire.ProxyHeadersRemove {
		t.Errorf("after the move, the mode is %q", mode)
	}
}
