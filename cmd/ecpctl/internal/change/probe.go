package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	// answerTimeout is how long a question waits, in case the terminal belongs to a script.
	answerTimeout = 30 * time.Second
	// backendTimeout is how long a write waits for a backend that is down, unless --wait has a timeout.
	backendTimeout = 60 * time.Second
	// probeInterval is the pause between two attempts at such a write.
	probeInterval = 2 * time.Second
)

// AddProbeFlag adds --no-probe to a command that writes with [Flags.Probed].
func AddProbeFlag(cmd *cobra.Command, f *Flags) {
	cmd.Flags().BoolVar(&f.noProbe, "no-probe", false, "write even if a new backend is down, and do not ask before a change that may harm a site")
}

// Probed performs a write whose new backends a proxy probes. It calls write with a value for
// [client.ChangeOptions.Probe], and again after each refusal that a person or time has overcome. A
// refused attempt must write nothing.
func (f *Flags) Probed(ctx context.Context, env *cli.Env, write func(probe string) error) error {
	mode := f.probeMode(env)
	wait := backendWait{limit: cmp.Or(f.Wait.Limit, backendTimeout)}
	for {
		err := write(mode)
		wait.clearProgress(env)
		refusal := probeRefusal(err)
		if refusal == nil {
			adviseOnRefusal(env, err)
			return err
		}
		env.SayFindings(refusal.Errors)
		isWaiting := mode == wire.ProbeWait || mode == wire.ProbeRecheck
		switch {
		case isWaiting && mayRecover(refusal):
			mode = wire.ProbeRecheck
			err = wait.pause(ctx, env, refusal)
		case mode == wire.ProbeRefuse && f.waitsForBackends() && !needsPerson(refusal):
			mode = wire.ProbeWait
			continue
		case mode == wire.ProbeRefuse:
			mode = wire.ProbeOff
			err = confirm(ctx, env, refusal)
		default:
			err = notApplied(refusal, `the fleet's probe mode is "refuse"`)
		}
		if err != nil {
			return err
		}
	}
}

// adviseOnRefusal prints the findings that accompany a refusal for another reason, such as the size of
// the change, and removes them from its errors.
func adviseOnRefusal(env *cli.Env, err error) {
	refusal, ok := errors.AsType[*client.Error](err)
	if !ok {
		return
	}
	var causes []wire.FieldError
	for _, item := range refusal.Errors {
		if item.Finding {
			env.Advise([]wire.FieldError{item})
		} else {
			causes = append(causes, item)
		}
	}
	refusal.Errors = causes
}

// probeMode returns the parameter for the first attempt at a write.
func (f *Flags) probeMode(env *cli.Env) string {
	switch {
	case f.DryRun:
		return f.PreviewProbe()
	case f.noProbe:
		return wire.ProbeOff
	case f.Force, f.Strategy == "now": // the node writes first, and then reports
		return ""
	case f.lacksService: // a probe would take it for a backend that is down
		return wire.ProbeReport
	case env.IsInteractive():
		return wire.ProbeRefuse
	default:
		return wire.ProbeWait
	}
}

// PreviewProbe returns the parameter for a dry run. Only --dry-run probes: a diff is open to viewers, and
// the preview before a write would probe twice.
func (f *Flags) PreviewProbe() string {
	if !f.DryRun || f.diff || f.noProbe {
		return ""
	}
	return wire.ProbeReport
}

// waitsForBackends reports whether even a person would rather wait for a backend than be asked.
func (f *Flags) waitsForBackends() bool { return f.atomic || f.Wait.Goal == WaitHealthy }

// needsPerson reports whether a write was refused for a finding that waiting cannot remove.
func needsPerson(refusal *client.Error) bool {
	return slices.ContainsFunc(refusal.Errors, func(e wire.FieldError) bool {
		return e.Code == wire.CodeBackendSuspect || e.Code == wire.CodeProtectionRemoved || e.Code == wire.CodeTrafficRemoved
	})
}

// probeRefusal returns the response in err if the write was refused for its findings, or else nil.
func probeRefusal(err error) *client.Error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok || errors.Is(err, client.ErrOutcomeUnknown) {
		return nil
	}
	switch e.Code {
	case wire.CodeBackendUnreachable, wire.CodeProtectionRemoved, wire.CodeTrafficRemoved:
		return e
	default:
		return nil
	}
}

// mayRecover reports whether waiting can help. A fleet whose probe mode is "refuse" also refuses
// for other findings.
func mayRecover(refusal *client.Error) bool {
	return slices.ContainsFunc(refusal.Errors, func(e wire.FieldError) bool {
		return e.Code == wire.CodeBackendUnreachable || e.Code == wire.CodeNoProbe
	})
}

// notApplied returns the error that ends a refused write. It omits the findings, which have been printed.
func notApplied(refusal *client.Error, reason string) error {
	out := *refusal
	out.Detail = "the change was not applied, because " + reason
	out.Errors = slices.DeleteFunc(slices.Clone(refusal.Errors), wire.FieldError.IsFinding)
	return &out
}

// confirm asks a person about a refused write, and fails unless the answer is yes.
func confirm(ctx context.Context, env *cli.Env, refusal *client.Error) error {
	answer, err := env.Confirm(ctx, "Apply anyway?", answerTimeout)
	switch {
	case err != nil:
		return err
	case answer == cli.Yes:
		return nil
	case answer == cli.No:
		return notApplied(refusal, "you declined it")
	}
	return notApplied(refusal, "nobody confirmed it")
}

// backendWait paces the attempts at a write whose backend is down.
type backendWait struct {
	limit time.Duration
	// until is zero before the first refusal.
	until time.Time
}

// pause returns when the next attempt is due, or fails if the time is up.
func (w *backendWait) pause(ctx context.Context, env *cli.Env, refusal *client.Error) error {
	now := time.Now()
	if w.until.IsZero() {
		w.until = now.Add(w.limit)
		env.Note("waiting up to %s for the backend before applying the change", w.limit)
	}
	left := w.until.Sub(now)
	if left <= 0 {
		err := notApplied(refusal, fmt.Sprintf("a backend is still down after %s", w.limit))
		return &cli.ExitError{Code: cli.ExitRejected, Err: err}
	}
	env.Progress(fmt.Sprintf("the backend is down; %s left", left.Round(time.Second)))
	select {
	case <-time.After(min(left, probeInterval)):
		return nil
	case <-ctx.Done():
		w.clearProgress(env)
		return ctx.Err()
	}
}

func (w *backendWait) clearProgress(env *cli.Env) {
	if !w.until.IsZero() {
		env.Progress("")
	}
}
