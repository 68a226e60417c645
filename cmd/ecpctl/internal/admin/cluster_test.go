package admin

import (
	"io"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestRegionColumnAppearsOnlyWithRegions(t *testing.T) {
	table := func(nodes ...wire.Node) string {
		var out strings.Builder
		rows := (&cli.Env{Out: io.Discard}).NewTable(&out)
		nodeRows(rows, nodes...)
		if err := rows.Flush(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if got := table(wire.Node{ID: "a", Zone: "z"}); !strings.Contains(got, "EXPIRES\n") {
		t.Errorf("without regions:\n%s", got)
	}
	got := table(wire.Node{ID: "a", Leader: true}, wire.Node{ID: "b", Region: "eu", PreferLeader: true})
	for _, want := range []string{" REGION\n", " eu\n", " preferred "} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing:\n%s", want, got)
		}
	}
}
