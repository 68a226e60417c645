//go:build full

package sitefile

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestHugeListIsRefusedEarly(t *testing.T) {
	const site = "sites:\n  a.test:\n    allow: "
	for _, text := range []string{
		site + "[" + strings.Repeat("a,", 9<<19) + "]",
		site + "[" + strings.Repeat("a,", maxEntries+1) + "]",
		site + strings.Repeat("10.0.0.1,", 1<<18) + "::1",
		site + "[&a [" + strings.Repeat("a,", 1000) + "]" + strings.Repeat(", *a", 3000) + "]",
	} {
		var err error
		allocated := testkit.Allocated(func() { _, err = parseText(text) })
		if err == nil || !strings.HasPrefix(err.Error(), "f:3: ") || allocated > 128<<20 {
			t.Errorf("%.50q: allocated %d MiB: %v", text, allocated>>20, err)
		}
	}
}

func TestValueLimitAdmitsEveryRequest(t *testing.T) {
	commas := strings.Repeat(",", wire.MaxBodyValues)
	if line := lineOfExcess([]byte("#" + commas + "\nkey: " + commas + " # " + commas)); line != 0 {
		t.Errorf("line %d is refused", line)
	}
}
