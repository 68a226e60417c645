package lint

import (
	"slices"
	"testing"
)

func TestClosestName(t *testing.T) {
	for _, c := range []struct {
		name  string
		names []string
		want  string
	}{
		{"mian", []string{"other", "main", "min"}, "main"},
		{"wbe", []string{"db", "web"}, "web"},
		{"edge_tls", []string{"edge-tl", "edge-tls"}, "edge-tls"},
		{"Payments", []string{"payments"}, "payments"},
		{"paymnts", []string{"payments"}, "payments"},
		{"edge-1", []string{"edge-2", "edge-12"}, ""},
		{"a", []string{"b", "ab"}, ""},
		{"shop", []string{"search", "shop"}, ""},
		{"", []string{"", "a"}, ""},
	} {
		if got := ClosestName(c.name, slices.Values(c.names)); got != c.want {
			t.Errorf("%q among %q: %q, want %q", c.name, c.names, got, c.want)
		}
	}
}
