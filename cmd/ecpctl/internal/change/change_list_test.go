package change

import (
	"io"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestStepsAreSingularOnlyForOneProxy(t *testing.T) {
	t.Parallel()
	for want, steps := range map[string][]wire.RolloutStep{
		"1 proxy":          {{Proxies: 1}},
		"3 proxies":        {{Proxies: 3}},
		"3, 10, 1 proxies": {{Proxies: 3}, {Proxies: 10}, {Proxies: 1}},
	} {
		var out strings.Builder
		env := cli.NewEnv(nil, &out, io.Discard)
		env.Output = "table"
		SayRadius(env, &wire.Affected{Connected: 1, Steps: steps})
		if got := strings.TrimSpace(out.String()); got != "steps: "+want {
			t.Errorf("got %q, want the steps %q", got, want)
		}
	}
}
