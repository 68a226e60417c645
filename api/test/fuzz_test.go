package api_test

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// FuzzChangeSet: whatever comes is either a command that holds what was
// asked, each resource once, or a refusal that says where and why.
func FuzzChangeSet(f *testing.F) {
	for _, seed := range []string{
		`{"message":"why","expect_revision":12,"mode":"merge","upsert":[` + cluster("web", "") + `],"delete":[{"type":"listener","name":"old"}]}`,
		`{"mode":"replace","upsert":[]}`, `{"upsert":[{"@type":"x","name":"a"},{"@type":"x","name":"a"}]}`,
		`{"delete":[{"type":"cluster"}],"x":{"y":[1,2]}}`, `{"expect_revision":-1}`, `null`, `[]`, `{"message":"\ud800"}`,
		"mode: replace\nupsert:\n- '@type': x\n  name: a\n", "a: &a [*a]", "? {a: 1}\n: 2\n",
	} {
		f.Add([]byte(seed), false)
		f.Add([]byte(seed), true)
	}
	f.Fuzz(func(t *testing.T, raw []byte, isYAML bool) {
		if isYAML {
			converted, err := decode.FromYAML(t.Context(), raw)
			if err != nil {
				demandProblem(t, err)
				return
			}
			if raw = converted; raw != nil && !json.Valid(raw) {
				t.Fatalf("YAML became %q", raw)
			}
		}
		got, err := decodeChangeSet(t, raw)
		if err != nil {
			demandProblem(t, err)
			return
		}
		seen := map[[2]string]bool{}
		for _, r := range got.GetUpsert() {
			seen[[2]string{r.GetTypeUrl(), r.GetName()}] = true
		}
		for _, k := range got.GetDelete() {
			seen[[2]string{k.GetTypeUrl(), k.GetName()}] = true
		}
		if len(seen) != len(got.GetUpsert())+len(got.GetDelete()) {
			t.Fatalf("a resource is there twice: %v", got)
		}
		for k := range seen {
			if k[0] == "" || k[1] == "" || len(k[1]) > 1024 {
				t.Fatalf("a resource lacks its name: %v", got)
			}
		}
	})
}

func decodeChangeSet(t *testing.T, raw []byte) (*fsmpb.ChangeFleet, error) {
	if err := decode.CheckJSON(raw); err != nil {
		return nil, err
	}
	deps := pipeline.Deps{Resources: plainResources{}, Translations: translation.NewCache(func(time.Duration) {})}
	to := &fsmpb.ChangeFleet{}
	_, err := pipeline.New(&rest.Node{}, deps).DecodeChangeSet(t.Context(), raw, to)
	return to, err
}

func demandProblem(t *testing.T, err error) {
	t.Helper()
	var p *wire.Problem
	if !errors.As(err, &p) || p.Status < 400 || p.Status > 499 || p.Detail == "" {
		t.Fatalf("refused with %v", err)
	}
}
