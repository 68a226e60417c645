package site

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func (f *fleet) hasSplit(targets, split string) {
	f.t.Helper()
	spec := f.result.Spec
	if own := spec.Service + strings.Join(spec.Targets, ","); own != targets || spec.Split != split {
		f.t.Fatalf("the site has %q and the split %q, want %q and %q", own, spec.Split, targets, split)
	}
	before := maps.Clone(f.stored)
	result := f.result
	body, _ := json.Marshal(spec)
	f.patch(string(body))
	f.hasDocuments(before)
	f.result = result
}

func (f *fleet) hasDocuments(want map[string][]byte) {
	f.t.Helper()
	if !reflect.DeepEqual(f.stored, want) {
		f.t.Fatalf("the documents are\n%s\nwant\n%s", f.stored, want)
	}
}

func (f *fleet) hasNoticeAbout(text string) bool {
	return slices.ContainsFunc(f.result.Notices, func(n wire.FieldError) bool { return strings.Contains(n.Detail, text) })
}

func TestSplitOutlastsOtherChanges(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"public":["/open"],"path":["/api=api"]}`)
	original := maps.Clone(f.stored)
	for given, want := range map[string]string{
		"10=10.0.0.9:80":     "10%=10.0.0.9:80",
		" 0 % = b:2, b:1":    "0%=b:1,b:2",
		"100%=https://new":   "100%=https://new:443",
		"25%=canary":         "25%=canary",
		"050%=other/service": "50%=other/service",
	} {
		f.patch(`{"split":"` + given + `"}`)
		f.hasSplit("10.0.0.5:80", want)
		f.patch(`{"service":"canary"}`)
		f.hasSplit("canary", want)
		f.patch(`{"targets":["10.0.0.5:80"]}`)
		f.hasSplit("10.0.0.5:80", want)
		if n := strings.Count(string(f.stored[routeID]), `"weight"`); n != 4 {
			t.Fatalf("only the main rule and the public one must be split: %s", f.stored[routeID])
		}
	}
	f.patch(`{}`, "split")
	f.hasDocuments(original)

	f.patch(`{"split":"10%=10.0.0.9:80"}`)
	f.patch(`{"path":["+/new=new"]}`)
	f.patch(`{"targets":["10.0.0.9:80"],"path":["-/new"]}`, "split")
	f.hasSplit("10.0.0.9:80", "")
	f.patch(`{"targets":["10.0.0.5:80"]}`)
	f.hasDocuments(original)
}

func TestSplitNeedsForwardedRequests(t *testing.T) {
	f := newFleet(t)
	original := maps.Clone(f.stored)
	f.patch(`{"split":"10%=b:1"}`)
	f.fails(`{"redirect":"https://b.test"}`, "--without split")
	f.patch(`{"redirect":"https://b.test"}`, "split")
	f.fails(`{"split":"10%=b:1"}`, "no requests to split")
	f.patch(`{"split":"10%=b:1"}`, "redirect")
	f.hasSplit("10.0.0.5:80", "10%=b:1")
	f.patch(`{}`, "split")
	f.hasDocuments(original)
}

func TestSplitAndEdits(t *testing.T) {
	f := newFleet(t)
	f.edit(routeID, `"port":80}]`, `"port":80,"weight":9},{"name":"mine","port":80,"weight":1}]`)
	f.patch(`{"compress":true}`, "split")
	f.hasSplit("", "")
	f.has(routeID, "mine")
	f.refuses(`{"split":"10%=b:1"}`, "split")
	f.hasSplit("10.0.0.5:80", "10%=b:1")

	f.edit(routeID, `"weight":90`, `"weight":30`)
	f.edit(routeID, `"weight":10`, `"weight":10,"filters":[{"type":"Mine"}]`)
	f.patch(`{"targets":["10.0.0.6:80"]}`)
	f.hasSplit("10.0.0.6:80", "25%=b:1")
	f.patch(`{"split":"50%=canary"}`)
	f.has(routeID, "Mine")

	f.edit(routeID, `"weight":50`, `"weight":100`) // a third is no whole percentage
	f.patch(`{}`)
	f.hasSplit("", "")
	f.refuses(`{"targets":["10.0.0.7:80"]}`, "targets")
	f.hasSplit("10.0.0.7:80", "")
	f.has(routeID, "!split")
}

func TestSplitIsVerifiedLikeTheSite(t *testing.T) {
	const id = "Backend/default/a.test-split"
	f := newFleet(t)
	f.patch(`{"targets":["https://old"],"backend_ca":"-----BEGIN CERTIFICATE-----"}`)
	f.patch(`{"split":"10%=https://new"}`)
	f.has(id, "caCertificateRefs", `"sni":"new"`, "!System")
	f.patch(`{"backend_insecure":true}`)
	f.has(id, "insecureSkipVerify", "!caCertificateRefs")
	f.patch(`{"targets":["old:80"]}`)
	f.has(id, "System", "!insecureSkipVerify")
	f.edit(id, `"wellKnownCACertificates":"System"`, `"caCertificateRefs":[{"name":"mine"}]`)
	f.patch(`{"split":"20%=https://newer","sticky_target":true}`)
	f.has(id, "mine")
	if !f.hasNoticeAbout("both versions") {
		t.Errorf("no notice mentions sticky sessions: %v", f.result.Notices)
	}
}

func TestInvalidSplits(t *testing.T) {
	for _, text := range []string{
		"10%", "b:1", "=b:1", "101%=b:1", "-1=b:1", "0.5%=b:1", "10%=", "10%=b:1,", "10%=10.0.0.9", "10%=b:1,https://c", "5%=a,5%=b",
	} {
		if errs := Normalize(&wire.SitePatch{SiteSpec: wire.SiteSpec{Split: text}}); len(errs) != 1 || errs[0].Path != "split" {
			t.Errorf("%s gives %v", text, errs)
		}
	}
}

func FuzzParseSplit(f *testing.F) {
	for _, seed := range []string{"10%=10.0.0.9:3000", "0=b:2, b:1", "100 %=https://[::1]", "5=ns/web"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		percent, targets, err := parseSplit(text)
		if err != nil {
			return
		}
		again, same, err := parseSplit(formatSplit(percent, targets))
		if err != nil || again != percent || same != targets {
			t.Errorf("%q gives %d and %q, and then %d and %q: %v", text, percent, targets, again, same, err)
		}
	})
}

func TestSplitAndMaintenanceWithOtherRules(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"header":["/assets Cache-Control: max-age=9"],"request_header":["X-A: b"]}`)
	original := maps.Clone(f.stored)
	f.patch(`{"split":"10%=b:1","maintenance":"Soon"}`)
	if n := strings.Count(string(f.stored[routeID]), `"weight"`); n != 4 {
		t.Fatalf("the rule for a prefix's headers must be split too: %s", f.stored[routeID])
	}
	f.patch(`{"header":["+X-Frame-Options: DENY"],"alias":["b.test"]}`)
	f.hasSplit("10.0.0.5:80", "10%=b:1")
	f.has(maintenanceRouteID, "X-Frame-Options", "b.test", "!max-age")
	f.fails(`{"respond":["/=404"]}`, "--without split")
	f.patch(`{"respond":["/=404"]}`, "split")
	f.fails(`{"split":"10%=b:1"}`, "no requests to split")
	f.patch(`{"split":"10%=b:1","header":["-X-Frame-Options"]}`, "respond", "alias")
	f.hasSplit("10.0.0.5:80", "10%=b:1")
	f.has(maintenanceRouteID, "!X-Frame-Options", "!b.test")
	f.patch(`{}`, "split", "maintenance")
	f.hasDocuments(original)
}
