package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// pad gives a site a response of some size, which it serves on its two listeners.
func (f *splitFleet) pad(t *testing.T, site, size int) {
	t.Helper()
	for _, doc := range f.edit(t, "a large response").documents(t, site, 0) {
		name := "page-" + siteName(site)
		text := strings.ReplaceAll(string(doc.JSON), `"name":"page"`, `"name":"`+name+`"`)
		text = strings.Replace(text, strings.Repeat("x", 2*defaultResponseBodyBytes), strings.Repeat("x", size), 1)
		padded, err := document.Load(kindOf(doc.ID)+"/default/"+name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		f.docs[padded.ID] = padded
	}
}

// No part is near the limit on bytes, but their sum is. That also ends the room for read retries.
func TestSizeLimitAppliesToAllParts(t *testing.T) {
	short.Skip(t)
	const padding = 200 << 10
	f := newSplitFleet(t, 2*splitSites)
	translator := splittingTranslator()
	f.pad(t, 0, 0)
	empty, _ := translateBoth(t, translator, f.input())
	f.pad(t, 0, padding)
	padded, _ := translateBoth(t, translator, f.input())
	copies := int((padded.Usage-empty.Usage)*maxGeneratedBytes) / padding

	last := int((1 - padded.Usage) * maxGeneratedBytes / float64(copies*padding))
	for site := 1; site < last; site++ {
		f.pad(t, site, padding)
	}
	if got, _ := translateBoth(t, translator, f.input()); !got.wasSplit() || got.Usage < 0.9 {
		t.Fatalf("the usage is %.3f; the fleet was split: %t", got.Usage, got.wasSplit())
	}

	// The rest of the room goes to two sites, because a body has a limit too.
	f.pad(t, last, padding)
	f.pad(t, last+1, 2*defaultResponseBodyBytes)
	got, _ := translateBoth(t, translator, f.input())
	if got == nil {
		t.Fatal("the padding has exceeded the limit")
	}
	fits := 2*defaultResponseBodyBytes + int((1-got.Usage)*maxGeneratedBytes)/copies
	for _, margin := range []int{1000, 20, -20} {
		f.pad(t, last+1, fits-margin)
		if got, _ := translateBoth(t, translator, f.input()); (got != nil) != (margin > 0) {
			t.Errorf("with %d bytes to spare, the fleet was accepted: %t", margin*copies, got != nil)
		}
	}
	in := f.input()
	in.Grace = true
	if got, _ := translateBoth(t, translator, in); got == nil || !got.Oversized {
		t.Error("with grace, the fleet is not reported as oversized")
	}
}

// Fleets that reach these limits would take too long, so the test checks the rule for the totals.
func TestOtherLimitsApplyToAllParts(t *testing.T) {
	for name, set := range map[string]func(part *summary, excess int){
		"bytes":         func(s *summary, excess int) { s.size = maxGeneratedBytes/2 + excess },
		"read retries":  func(s *summary, excess int) { s.retryBytes = maxGeneratedBytes/2 + excess },
		"policies":      func(s *summary, excess int) { s.policyBytes = excess },
		"attachments":   func(s *summary, excess int) { s.hostnames = maxAttachments/2 + excess },
		"shadows":       func(s *summary, excess int) { s.shadows = maxShadows/2 - 1 + excess },
		"pending bytes": func(s *summary, excess int) { s.largestPending = maxGeneratedBytes + excess },
	} {
		for excess := range 2 {
			r := &role{parts: []*summary{{}}}
			set(&r.summary, excess)
			set(r.parts[0], excess)
			if total := r.total(); total.isNearLimit(nil) != (excess > 0) {
				t.Errorf("%s: an excess of %d gives the wrong verdict", name, excess)
			}
		}
	}
	for excess := range 2 {
		res := &fsmpb.Resource{TypeUrl: fsm.TypeRoute, References: make([]*fsmpb.Reference, maxReferences/2+excess)}
		if new(summary).isNearLimit([]*fsmpb.Resource{res, res}) != (excess > 0) {
			t.Errorf("references: an excess of %d gives the wrong verdict", excess)
		}
	}
}

// A selector's candidates are spread over the parts, so only the whole fleet shows their number.
func TestSelectionLimitAppliesToAllParts(t *testing.T) {
	short.Skip(t)
	const sites = 400
	f := newSplitFleet(t, sites)
	template := admit(t, `{kind: SecurityPolicy, metadata: {name: policy-x}, spec: {targetSelectors: [
  {kind: HTTPRoute, matchExpressions: [{key: absent, operator: Exists}]}]}}`)[0]
	for i := range maxSelections/sites + 1 {
		if i == maxSelections/sites {
			if got, _ := translateBoth(t, splittingTranslator(), f.input()); got == nil || !got.wasSplit() {
				t.Error("at the limit, the fleet was refused or not split")
			}
		}
		name := fmt.Sprint("policy-", i)
		doc, err := document.Load("SecurityPolicy/default/"+name, []byte(strings.ReplaceAll(string(template.JSON), "policy-x", name)))
		if err != nil {
			t.Fatal(err)
		}
		f.docs[doc.ID] = doc
	}
	if _, err := splittingTranslator().Translate(t.Context(), f.input()); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above the limit, the error is %v", err)
	}
}
