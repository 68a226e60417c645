package pipeline

import (
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// DecodeStrategy converts a strategy, nil for none. What it leaves out is as in the default preset.
func DecodeStrategy(d *decode.Decoder, path string, in *wire.Strategy) *fsmpb.Strategy {
	if in == nil {
		return nil
	}
	if in.Preset != "" {
		s := fsm.Preset(in.Preset)
		if s == nil {
			d.Fail(wire.CodeInvalid, path, "unknown rollout strategy %q; the presets are %s", in.Preset, strings.Join(fsm.Strategies(), ", "))
		}
		return s
	}
	before, s := len(d.Errors), fsm.Preset(fsm.DefaultStrategy)
	s.Preset, s.Steps = "", nil
	for i, step := range in.Steps {
		s.Steps = append(s.Steps, decodeStep(d, decode.ItemPath(path+".steps", i), step))
	}
	d.Parse(path+".timeout", in.Timeout, `a duration such as "30s"`, decode.Millis(&s.TimeoutMs))
	d.Parse(path+".bake", in.Bake, `a duration such as "30s"`, decode.Millis(&s.BakeMs))
	d.Parse(path+".tolerate", in.Tolerate, `a percentage such as "1%"`, func(text string) bool {
		number, found := strings.CutSuffix(text, "%")
		n, err := strconv.ParseFloat(number, 64)
		s.ToleratePercent = n
		return found && err == nil
	})
	d.OneOf(path+".on_failure", in.OnFailure, wire.OnFailureReturn, wire.OnFailureHold)
	s.Hold = in.OnFailure == wire.OnFailureHold
	if err := fsm.CheckStrategy(s); err != nil && d.Valid(path) && len(d.Errors) == before {
		d.Fail(wire.CodeInvalid, path, "%s", problem.Detail(err))
	}
	return s
}

func decodeStep(d *decode.Decoder, path string, in wire.StrategyStep) *fsmpb.StrategyStep {
	s := &fsmpb.StrategyStep{
		Proxies: in.Proxies, PerBuild: in.Per == wire.PerBuild, EachZone: in.Per == wire.PerZone,
		Selector: in.Selector, Percent: in.Percent, Approval: in.Approval,
	}
	d.OneOf(path+".per", in.Per, wire.PerBuild, wire.PerZone)
	d.Parse(path+".bake", in.Bake, `a duration such as "30s"`, decode.Millis(&s.BakeMs))
	return s
}

// StrategyJSON returns a strategy as clients write it, nil for none.
func StrategyJSON(s *fsmpb.Strategy) *wire.Strategy {
	if s == nil {
		return nil
	}
	if s.GetPreset() != "" {
		return &wire.Strategy{Preset: s.GetPreset()}
	}
	out := &wire.Strategy{
		Steps: []wire.StrategyStep{}, Timeout: rest.FormatMillis(s.GetTimeoutMs()), Bake: rest.FormatMillis(s.GetBakeMs()),
		Tolerate: strconv.FormatFloat(s.GetToleratePercent(), 'g', -1, 64) + "%", OnFailure: wire.OnFailureReturn,
	}
	if s.GetHold() {
		out.OnFailure = wire.OnFailureHold
	}
	for _, step := range s.GetSteps() {
		j := wire.StrategyStep{
			Proxies: step.GetProxies(), Selector: step.GetSelector(), Percent: step.GetPercent(), Approval: step.GetApproval(),
		}
		switch {
		case step.GetPerBuild():
			j.Per = wire.PerBuild
		case step.GetEachZone():
			j.Per = wire.PerZone
		}
		if step.GetBakeMs() > 0 {
			j.Bake = rest.FormatMillis(step.GetBakeMs())
		}
		out.Steps = append(out.Steps, j)
	}
	return out
}
