package blocking

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestOnlyALostTagExcludes(t *testing.T) {
	t.Parallel()
	w := &watch{SourceService: &fsmpb.SourceService{Tag: "live"}}
	for _, step := range []struct{ tag, want string }{
		{"other", ""},
		{"live", "a excluded=false"},
		{"other", "a excluded=true"},
		{"other", "a excluded=true"},
		{"live", "a excluded=false"},
	} {
		got := ""
		for _, x := range w.withTag([]Instance{{Host: "a", Port: 80, Tags: []string{step.tag}}, {Host: "a", Port: 81}}) {
			got += fmt.Sprintf("%s excluded=%t", x.Host, x.Excluded)
		}
		if got != step.want {
			t.Errorf("with the tag %s: got %q, want %q", step.tag, got, step.want)
		}
	}
}
