package api

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// strategy converts a strategy, nil for none. What it leaves out is as in the default preset.
func (d decoder) strategy(path string, in *wire.Strategy) *fsmpb.Strategy {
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
		s.Steps = append(s.Steps, d.step(decode.ItemPath(path+".steps", i), step))
	}
	d.parse(path+".timeout", in.Timeout, `a duration such as "30s"`, millis(&s.TimeoutMs))
	d.parse(path+".bake", in.Bake, `a duration such as "30s"`, millis(&s.BakeMs))
	d.parse(path+".tolerate", in.Tolerate, `a percentage such as "1%"`, func(text string) bool {
		number, found := strings.CutSuffix(text, "%")
		n, err := strconv.ParseFloat(number, 64)
		s.ToleratePercent = n
		return found && err == nil
	})
	d.word(path+".on_failure", in.OnFailure, wire.OnFailureReturn, wire.OnFailureHold)
	s.Hold = in.OnFailure == wire.OnFailureHold
	if err := fsm.CheckStrategy(s); err != nil && d.Valid(path) && len(d.Errors) == before {
		d.Fail(wire.CodeInvalid, path, "%s", reword(err))
	}
	return s
}

func (d decoder) step(path string, in wire.StrategyStep) *fsmpb.StrategyStep {
	s := &fsmpb.StrategyStep{
		Proxies: in.Proxies, PerBuild: in.Per == wire.PerBuild, EachZone: in.Per == wire.PerZone,
		Selector: in.Selector, Percent: in.Percent, Approval: in.Approval,
	}
	d.word(path+".per", in.Per, wire.PerBuild, wire.PerZone)
	d.parse(path+".bake", in.Bake, `a duration such as "30s"`, millis(&s.BakeMs))
	return s
}

// parse parses the text of a field, if it is there.
func (d decoder) parse(path, text, wanted string, parse func(text string) bool) {
	if d.Valid(path) && !parse(text) {
		d.Fail(wire.CodeInvalid, path, "must be %s, not %.40q", wanted, text)
	}
}

func (d decoder) word(path, text string, words ...string) {
	d.parse(path, text, strings.Join(words, " or "), func(text string) bool { return slices.Contains(words, text) })
}

func millis(to *int64) func(text string) bool {
	return func(text string) bool {
		duration, err := time.ParseDuration(text)
		*to = duration.Milliseconds()
		return err == nil
	}
}

// strategyJSON returns a strategy as clients write it, nil for none.
func strategyJSON(s *fsmpb.Strategy) *wire.Strategy {
	if s == nil {
		return nil
	}
	if s.GetPreset() != "" {
		return &wire.Strategy{Preset: s.GetPreset()}
	}
	out := &wire.Strategy{
		Steps: []wire.StrategyStep{}, Timeout: millisJSON(s.GetTimeoutMs()), Bake: millisJSON(s.GetBakeMs()),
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
			j.Bake = millisJSON(step.GetBakeMs())
		}
		out.Steps = append(out.Steps, j)
	}
	return out
}

func millisJSON(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }
