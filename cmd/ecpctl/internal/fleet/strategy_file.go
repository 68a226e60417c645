package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// strategyFile is the content of --strategy-file: a strategy as the API has it, or the name of a preset.
// Only keys and types are checked here, because they do not survive the conversion to [wire.Strategy].
// The node checks the values.
type strategyFile struct {
	strategy wire.Strategy
	origin   manifest.Origin
	errs     []error
}

// strategyKey describes a key of a strategy file.
type strategyKey struct {
	// value points to where the key's value is stored.
	value any
	// expected completes the sentence "must be ...".
	expected string
}

// wholeDocument is a [manifest.Reader.Expand] that does not look for lists in a document.
func wholeDocument(d manifest.Document) ([]manifest.Document, error) {
	return []manifest.Document{d}, nil
}

func readStrategyFile(env *cli.Env, path string) (*strategyFile, error) {
	if path == "" {
		return nil, cli.Misuse("--strategy-file needs the name of a file, or - for standard input")
	}
	docs, err := manifest.Reader{Stdin: env.In, Expand: wholeDocument}.ReadFile(path)
	switch {
	case err != nil:
		return nil, err
	case len(docs) == 0:
		return nil, errors.New("--strategy-file is empty; it needs a list of steps, such as steps: [{proxies: 1}, {percent: 100}]")
	case len(docs) > 1:
		return nil, docs[1].Origin.Errorf("a fleet has one strategy, but this is a second document")
	}
	return parseStrategy(docs[0])
}

func parseStrategy(doc manifest.Document) (*strategyFile, error) {
	f := &strategyFile{origin: doc.Origin}
	s := &f.strategy
	if json.Unmarshal(doc.Raw, &s.Preset) == nil && s.Preset != "" {
		return f, nil
	}
	const duration = `a duration such as "30s" or "5m"`
	var steps []json.RawMessage
	f.decodeMapping("", doc.Raw, map[string]strategyKey{
		"steps":      {&steps, "a list"},
		"timeout":    {&s.Timeout, duration},
		"bake":       {&s.Bake, duration},
		"tolerate":   {&s.Tolerate, `a percentage such as "1%"`},
		"on_failure": {&s.OnFailure, `"return" or "hold"`},
	})
	s.Steps = make([]wire.StrategyStep, len(steps))
	for i, raw := range steps {
		step := &s.Steps[i]
		f.decodeMapping(fmt.Sprintf("steps[%d]", i), raw, map[string]strategyKey{
			"proxies":  {&step.Proxies, "a positive integer"},
			"per":      {&step.Per, `"build" or "zone"`},
			"selector": {&step.Selector, `a string such as "zone=eu,canary=true"`},
			"percent":  {&step.Percent, "a number without a percent sign"},
			"bake":     {&step.Bake, duration},
			"approval": {&step.Approval, "true or false"},
		})
	}
	return f, errors.Join(f.errs...)
}

// decodeMapping stores the values of the mapping at a path. Unlike [json.Unmarshal], it refuses unknown
// and repeated keys: either could drop an approval without anybody noticing.
func (f *strategyFile) decodeMapping(path string, raw json.RawMessage, keys map[string]strategyKey) {
	valid := slices.Sorted(maps.Keys(keys))
	in := json.NewDecoder(bytes.NewReader(raw))
	if start, _ := in.Token(); start != json.Delim('{') {
		f.fail(path, "must be a mapping; valid keys are %s", strings.Join(valid, ", "))
		return
	}
	seen := map[string]bool{}
	for in.More() {
		token, _ := in.Token() // the reader has checked the syntax
		name, _ := token.(string)
		var value json.RawMessage
		if err := in.Decode(&value); err != nil {
			f.fail(path, "%v", err)
			return
		}
		at := strings.TrimPrefix(path+"."+name, ".")
		key, known := keys[name]
		switch {
		case !known:
			f.fail(at, "unknown key; %s", suggestKey(name, valid))
		case seen[name]:
			f.fail(at, "duplicate key")
		case json.Unmarshal(value, key.value) != nil:
			f.fail(at, "must be %s, not %.40s", key.expected, value)
		}
		seen[name] = true
	}
}

func suggestKey(name string, valid []string) string {
	if closest := cli.ClosestName(name, valid); closest != "" {
		return fmt.Sprintf("did you mean %q?", closest)
	}
	return "valid keys are " + strings.Join(valid, ", ")
}

func (f *strategyFile) fail(path, format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf("%s: %s", manifest.Position(f.origin.Locate(path)), fmt.Sprintf(format, args...)))
}

// locateErrors makes the node's validation errors about the strategy point into the file.
func (f *strategyFile) locateErrors(err error) {
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok {
		return
	}
	for i, e := range refusal.Errors {
		if path, ok := strings.CutPrefix(e.Path, "settings.strategy"); ok {
			refusal.Errors[i].Path, refusal.Errors[i].Line = f.origin.Locate(strings.TrimPrefix(path, "."))
		}
	}
}

// save calls write, which stores the file's strategy in a fleet. The file replaces the whole strategy, so
// save prints a note for each option that changes only because the file omits it.
func (f *strategyFile) save(
	ctx context.Context, env *cli.Env, c *client.Client, fleet string, write func() (*wire.FleetWritten, error),
) (*wire.FleetWritten, error) {
	old, err := c.GetFleet(ctx, fleet)
	if err != nil && client.CodeOf(err) != wire.CodeFleetNotFound {
		return nil, err
	}
	written, err := write()
	if err != nil {
		f.locateErrors(err)
		return nil, err
	}
	f.noteIgnoredSteps(env)
	if old == nil || old.Settings.Strategy == nil || written.Settings.Strategy == nil {
		return written, nil
	}
	before, after := old.Settings.Strategy, written.Settings.Strategy
	for _, option := range []struct{ key, given, before, after string }{
		{"timeout", f.strategy.Timeout, before.Timeout, after.Timeout},
		{"bake", f.strategy.Bake, before.Bake, after.Bake},
		{"tolerate", f.strategy.Tolerate, before.Tolerate, after.Tolerate},
		{"on_failure", f.strategy.OnFailure, before.OnFailure, after.OnFailure},
	} {
		bothCustom := option.before != "" && option.after != "" // a preset has only its name
		if option.given == "" && bothCustom && option.before != option.after {
			env.Note("note: the file omits %s, so it changed from %s to the default, %s",
				option.key, cli.Clean(option.before), cli.Clean(option.after))
		}
	}
	return written, nil
}

// noteIgnoredSteps names the parts of the file that the node stores, but that no rollout follows.
func (f *strategyFile) noteIgnoredSteps(env *cli.Env) {
	steps := f.strategy.Steps
	last := slices.IndexFunc(steps, func(s wire.StrategyStep) bool { return s.Percent >= 100 })
	if last < 0 {
		return
	}
	if steps[last].Approval {
		env.Note("note: the approval of step %d has no effect: a rollout pauses after a step, and this one has all proxies; "+
			"put the approval on the step before it", last+1)
	}
	if steps[last].Bake != "" {
		env.Note("note: the bake time of step %d has no effect: a step with all proxies uses the strategy's own bake", last+1)
	}
	if last+1 < len(steps) {
		env.Note("note: the steps after step %d have no effect, because it has all proxies", last+1)
	}
}
