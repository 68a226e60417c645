package change

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// Rolling back a revision does not touch the endpoints and secrets that were applied with it. This
// file finds them, so that commands can list them and a failed apply can revert them.

// Types of the resources that are not part of a revision.
const (
	kindEndpoints = "endpoints"
	kindSecret    = "secret"
)

// States of a leftover.
const (
	leftoverLive        = "live"
	leftoverReverted    = "reverted"
	leftoverOverwritten = "overwritten" // by a later write
)

// lookupTime limits the search for leftovers, which also runs after an interrupt.
const lookupTime = 30 * time.Second

// Leftover is a write of endpoints or a secret that accompanied a failed or undone revision.
type Leftover struct {
	Type  string `json:"type"`
	Name  string `json:"name"`
	State string `json:"state"`
	// RollbackTo is the number of the version that the write replaced, or 0 if there is none.
	RollbackTo uint64 `json:"rollback_to,omitempty"`

	version string
	index   uint64
	stamp   stamp
}

// stamp identifies a write by its log time and author. All parts of one apply have the same stamp.
type stamp struct {
	at int64
	by string
}

func stampOf(at time.Time, by string) stamp { return stamp{at.UnixNano(), by} }

type leftoverKey struct{ kind, name string }

// ownWrite is the result of this run's write of endpoints or a secret.
type ownWrite struct {
	unchanged bool
	version   string // empty if the plan was written in separate requests
	index     uint64
}

// findLeftovers returns the endpoints and secrets that this run has changed, or whose current version
// has one of the undone stamps.
func findLeftovers(
	ctx context.Context, c *client.Client, undone map[stamp]bool, own map[leftoverKey]ownWrite,
) (found []Leftover, err error) {
	add := func(l Leftover) (err error) {
		w, inFiles := own[leftoverKey{l.Type, l.Name}]
		changed := inFiles && !w.unchanged
		switch {
		case changed && w.version != l.version && (w.version != "" || w.index != l.index):
			l.State = leftoverOverwritten
		case changed || undone[l.stamp]:
			l.State = leftoverLive
			l.RollbackTo, err = l.previous(ctx, c, undone)
		}
		if l.State != "" && err == nil {
			found = append(found, l)
		}
		return err
	}
	for e, err := range c.EndpointsOf(ctx) {
		if err == nil {
			err = add(Leftover{Type: kindEndpoints, Name: e.Service, version: e.Version, index: e.Index, stamp: stampOf(e.At, e.By)})
		}
		if err != nil {
			return found, err
		}
	}
	for s, err := range c.Secrets(ctx) {
		if err == nil {
			err = add(Leftover{Type: kindSecret, Name: s.Name, version: s.Version, index: s.Index, stamp: stampOf(s.At, s.By)})
		}
		if err != nil && client.CodeOf(err) != wire.CodeSecretsDisabled {
			return found, err
		}
	}
	return found, nil
}

// previous returns the number of the version that was current before the write and any undone writes
// that directly precede it. It returns 0 if the write created the item or that version is not kept.
func (l *Leftover) previous(ctx context.Context, c *client.Client, undone map[stamp]bool) (n uint64, err error) {
	var history []wire.PastEndpoints // newest first
	if l.Type == kindEndpoints {
		history, err = c.PastEndpoints(ctx, l.Name)
	} else {
		var past []wire.PastSecret
		past, err = c.PastSecrets(ctx, l.Name)
		for _, p := range past {
			history = append(history, wire.PastEndpoints{N: p.N, At: p.At, Until: p.Until, By: p.By})
		}
	}
	replacedAt := l.stamp.at
	for _, p := range history {
		if p.Until.UnixNano() != replacedAt {
			continue
		}
		if n, replacedAt = p.N, p.At.UnixNano(); !undone[stampOf(p.At, p.By)] {
			break
		}
	}
	return n, err
}

// stampsOf returns the stamps of a fleet's revisions from first through last.
func stampsOf(ctx context.Context, c *client.Client, fleet string, first, last uint64) (map[stamp]bool, error) {
	stamps := map[stamp]bool{}
	for r, err := range c.Revisions(ctx, fleet) { // newest first
		if err != nil || r.Revision < first {
			return stamps, err
		}
		if r.Revision <= last {
			stamps[stampOf(r.At, r.By)] = true
		}
	}
	return stamps, nil
}

// ReportLeftovers prints and returns the endpoints and secrets that were applied with a fleet's
// revisions after the given one and are still live. A failure is only a warning, because the
// rollback itself has succeeded.
func ReportLeftovers(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revision uint64) []Leftover {
	return reportLeftovers(ctx, env, c, fleet, revision+1, math.MaxUint64)
}

// reportLeftovers is like ReportLeftovers, for the revisions from first through last.
func reportLeftovers(ctx context.Context, env *cli.Env, c *client.Client, fleet string, first, last uint64) (found []Leftover) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	undone, err := stampsOf(ctx, c, fleet, first, last)
	if err == nil {
		found, err = findLeftovers(ctx, c, undone, nil)
	}
	SayLeftovers(env, found, err)
	return found
}

// cleanUp handles an apply whose wait has failed with cause. If the revision was rolled back, it
// reverts the apply's endpoints, and with --atomic its secrets. It lists those that stay live.
//
// The writes of an earlier apply count too if its revision was rolled back. That covers the rerun of
// an interrupted job, which finds everything unchanged and only waits.
func cleanUp(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, done *Result, cause error) {
	restored := RolledBackTo(cause)
	own := map[leftoverKey]ownWrite{}
	for _, s := range done.Secrets {
		own[leftoverKey{kindSecret, s.Name}] = ownWrite{s.Unchanged, s.Version, s.Index}
	}
	for _, e := range done.Endpoints {
		own[leftoverKey{kindEndpoints, e.Service}] = ownWrite{e.Unchanged, e.Version, e.Index}
	}
	lookup, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTime)
	defer cancel()
	var undone map[stamp]bool
	var err error
	if restored > 0 {
		undone, err = stampsOf(lookup, c, f.Fleet, restored+1, done.Change.Revision)
	}
	if err == nil {
		done.Leftovers, err = findLeftovers(lookup, c, undone, own)
	}
	for i, l := range done.Leftovers {
		_, inFiles := own[leftoverKey{l.Type, l.Name}]
		isRevertible := inFiles && l.RollbackTo > 0
		if !isRevertible || l.Type == kindSecret && !f.atomic {
			continue
		}
		if restored == 0 {
			if f.atomic {
				env.Note("--atomic reverted nothing, because revision %d has not been rolled back", done.Change.Revision)
			}
			break
		}
		// Visitors can influence the site check, so it must not bring back a revoked credential or CA.
		if e, _ := errors.AsType[*cli.ExitError](cause); e.BrokeSite && l.Type == kindSecret {
			continue
		}
		revert(ctx, env, c, &done.Leftovers[i])
	}
	SayLeftovers(env, done.Leftovers, err)
}

// RolledBackTo returns the revision that a fleet had before the failed rollout that err reports, or
// 0 if err does not report a rollback.
func RolledBackTo(err error) uint64 {
	if e, ok := errors.AsType[*cli.ExitError](err); ok {
		return e.RolledBackTo
	}
	return 0
}

// revert restores the previous version of a leftover, provided that nobody has written it since.
func revert(ctx context.Context, env *cli.Env, c *client.Client, l *Leftover) {
	in := wire.RollbackLive{To: l.RollbackTo, ExpectVersion: l.version}
	var err error
	if l.Type == kindEndpoints {
		var written *wire.EndpointsWritten
		if written, err = c.RollbackEndpoints(ctx, l.Name, in); err == nil {
			env.Advise(written.Notices)
		}
	} else {
		var written *wire.SecretWritten
		if written, err = c.RollbackSecret(ctx, l.Name, in); err == nil {
			env.Advise(written.Notices)
		}
	}
	switch {
	case err == nil:
		l.State = leftoverReverted
	case client.CodeOf(err) == wire.CodeRevisionConflict:
		l.State, l.RollbackTo = leftoverOverwritten, 0
	default:
		env.Note("warning: cannot revert %s %s: %s", l.Type, cli.Clean(l.Name), cli.Clean(cli.ErrorSummary(err)))
	}
}

// SayLeftovers prints the state of each leftover, and the command that reverts a live one. err is the
// reason why the list may be incomplete.
func SayLeftovers(env *cli.Env, all []Leftover, err error) {
	for _, l := range all {
		name, command := cli.Clean(l.Name), map[string]string{kindEndpoints: "endpoints", kindSecret: "secrets"}[l.Type]
		switch {
		case l.State == leftoverReverted:
			env.Say("%s %s: back to %d", l.Type, name, l.RollbackTo)
		case l.State == leftoverOverwritten:
			env.Note("not reverted: %s %s, because it has since been changed by another write", l.Type, name)
		case l.RollbackTo > 0:
			env.Note("still live: %s %s, because rolling back a revision does not revert endpoints or secrets", l.Type, name)
			NoteRollback(env, command, l.Name, l.RollbackTo)
		default:
			env.Note("still live: %s %s, with no previous version to roll back to", l.Type, name)
			env.Note("to delete: ecpctl %s delete %s%s", command, cli.Clean(wire.ShellWord(l.Name)), env.TenantFlag())
		}
	}
	if err != nil {
		env.Note("warning: endpoints and secrets that were applied with the revision may still be live, but they could not be listed: %s", cli.Clean(cli.ErrorSummary(err)))
	}
}
