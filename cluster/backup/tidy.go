package backup

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// abandonedAfter is the age from which an incomplete upload is removed: no leader can still be
// working on it.
const abandonedAfter = time.Hour

// tidy removes old backups and the remains of failed attempts. good was just made and
// verified: it stays.
func (t *term) tidy(ctx context.Context, found []Backup, good Backup) error {
	ctx, progress, cancel := withStallLimit(ctx)
	defer cancel()
	var errs []error
	kept := len(found)
	for _, b := range t.old(found, good) {
		if err := t.cfg.Target.Remove(ctx, b.Name); err != nil {
			errs = append(errs, err)
			continue
		}
		kept--
		progress()
		t.log.Info("old backup removed", "target", t.cfg.Target.String(), "name", b.Name)
	}
	t.metrics.kept.Set(float64(kept))
	errs = append(errs, t.cfg.Target.Sweep(ctx, prefixOf(good.Cluster), time.Now().Add(-abandonedAfter)))
	if err := errors.Join(errs...); err != nil {
		t.metrics.failures.Inc()
		err = fmt.Errorf("cannot remove old backups: %w", causeOf(ctx, err))
		t.log.Warn("some old backups could not be removed", "target", t.cfg.Target.String(), "error", err)
		return err
	}
	return nil
}

// old returns the backups to remove. Damaged ones do not count as kept.
func (t *term) old(found []Backup, good Backup) []Backup {
	if t.cfg.Keep == 0 {
		return nil
	}
	newestFirst(found)
	var out []Backup
	kept := 1 // good
	for _, b := range found {
		switch {
		case b.Name == good.Name:
		case t.checked[b.Name] == nil && kept < t.cfg.Keep:
			kept++
		case time.Since(b.At) >= t.cfg.KeepFor:
			out = append(out, b)
		}
	}
	return out
}
