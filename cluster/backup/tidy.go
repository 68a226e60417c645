package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// abandonedAfter is the age from which an incomplete upload is removed: no leader can still be
// working on it.
const abandonedAfter = time.Hour

// errCannotListUploads is the error of a Sweep that cannot find out whether anything is due for deletion.
var errCannotListUploads = errors.New("cannot list incomplete uploads")

// cleanup is the result of tidy. Only a deletion that was due can fail. Whatever cannot be inspected is
// skipped, because a narrow role or cold storage can be intended.
type cleanup struct{ failed, skipped error }

// tidy removes old backups and the remains of failed attempts. good was just made and
// verified: it stays.
func (t *term) tidy(ctx context.Context, found []Backup, good Backup) (result cleanup) {
	ctx, progress, cancel := withStallLimit(ctx)
	defer cancel()
	own, err := t.withoutRivals(ctx, found, progress)
	if err != nil {
		result.skipped = fmt.Errorf("old backups that cannot be read are never deleted: %w", err)
	}
	var errs []error
	kept := len(found) + 1 // good
	for _, b := range t.old(own, good) {
		// A clone may have removed a backup from the shared past already.
		if err := t.cfg.Target.Remove(ctx, b.Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
			continue
		}
		kept--
		progress()
		t.log.Info("old backup removed", "target", t.cfg.Target.String(), "name", b.Name)
	}
	t.metrics.kept.Set(float64(kept))
	err = t.cfg.Target.Sweep(ctx, prefixOf(good.Cluster), time.Now().Add(-abandonedAfter))
	if errors.Is(err, errCannotListUploads) {
		result.skipped = cmp.Or(result.skipped, err)
	} else {
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		t.metrics.failures.Inc()
		result.failed = fmt.Errorf("cannot remove old backups: %w", causeOf(ctx, err))
		t.log.Warn("some old backups could not be removed", "target", t.cfg.Target.String(), "error", result.failed)
	}
	if result.skipped != nil {
		t.log.Warn("the cleanup of old backups is incomplete", "target", t.cfg.Target.String(), "error", result.skipped)
	}
	return result
}

// withoutRivals returns the backups to which retention applies. An unreadable backup may be a
// rival's, so it is left out too. The result is valid even with an error.
func (t *term) withoutRivals(ctx context.Context, found []Backup, progress func()) (own []Backup, firstErr error) {
	if t.cfg.Keep == 0 {
		return found, nil // nothing is removed, and there may be very many
	}
	for _, b := range found {
		switch err := t.loadHeader(ctx, b); {
		case err == nil:
			own = append(own, b)
			progress()
		case !errors.Is(err, fs.ErrNotExist):
			firstErr = cmp.Or(firstErr, err)
		}
	}
	if i := slices.IndexFunc(own, t.isRival); i >= 0 {
		t.log.Warn("keeping backups that may belong to a clone or to a lost branch of this cluster's history; "+
			"give a clone its own --backup-to, and delete the files when they are no longer needed",
			"target", t.cfg.Target.String(), "newest", own[i].Name)
	}
	return slices.DeleteFunc(own, t.isRival), firstErr
}

// old returns the backups to remove. Damaged ones do not count as kept.
func (t *term) old(found []Backup, good Backup) []Backup {
	if t.cfg.Keep == 0 {
		return nil
	}
	newestFirst(found)
	var out []Backup
	kept := 1 // good
	lastDay := dayOf(good)
	firstDay := lastDay - int64(t.cfg.KeepDays)
	for _, b := range found {
		intact := t.checked[b.Name] == nil
		day := dayOf(b)
		lastOfItsDay := firstDay <= day && day < lastDay
		switch {
		case b.Name == good.Name:
		case intact && (kept < t.cfg.Keep || lastOfItsDay):
			kept++
			lastDay = min(lastDay, day)
		case time.Since(b.At) >= t.cfg.KeepFor:
			out = append(out, b)
		}
	}
	return out
}

// dayOf returns the number of a backup's day in UTC.
func dayOf(b Backup) int64 { return b.At.Unix() / (24 * 60 * 60) }
