package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
)

// stallAfter is how long a transfer may make no progress.
const stallAfter = 3 * time.Minute

// removeLimit bounds the removal of a damaged backup.
const removeLimit = 10 * time.Second

// make writes a state to the target and verifies it there. It encodes the state twice:
// the size and the checksum, which is part of the name, must be known first.
func (t *term) make(ctx context.Context, st *fsm.State) (Backup, error) {
	start := time.Now()
	write := func(w io.Writer) error { return st.WriteBackup(w, t.signer) }
	sum, size, err := fsm.Measure(write)
	if err != nil {
		return Backup{}, err
	}
	b := Backup{Cluster: st.Identity().GetClusterId(), At: start.UTC().Truncate(time.Second), Index: st.Index(), SHA256: sum, Size: size}
	b.Name = nameOf(b.Cluster, b.At, b.Index, b.SHA256)
	if err := t.makeRoom(ctx, b); err != nil {
		return Backup{}, err
	}
	if err := t.put(ctx, b, write); err != nil {
		return Backup{}, err
	}
	verdict, err := t.verify(ctx, b)
	if err != nil {
		return Backup{}, err
	}
	if verdict != nil {
		t.checked[b.Name] = verdict
		ctx, cancel := context.WithTimeout(ctx, removeLimit)
		defer cancel()
		return Backup{}, errors.Join(verdict, t.cfg.Target.Remove(ctx, b.Name))
	}
	t.checked[b.Name] = nil
	took := time.Since(start)
	t.metrics.made.Inc()
	t.metrics.seconds.Observe(took.Seconds())
	t.log.Info("backup created", "target", t.cfg.Target.String(), "name", b.Name, "index", b.Index, "bytes", b.Size, "took", took.Round(time.Millisecond))
	t.trim(ctx, 0)
	return b, nil
}

// put streams what a function writes to the target.
func (t *term) put(ctx context.Context, b Backup, write func(io.Writer) error) error {
	ctx, progress, cancel := withStallLimit(ctx)
	defer cancel()
	r, w := io.Pipe()
	var writer sync.WaitGroup
	writer.Go(func() { w.CloseWithError(write(w)) })
	err := t.cfg.Target.Put(ctx, b.Name, b.Size, progressReader(ctx, progress, r))
	r.Close() // ends the writer
	writer.Wait()
	return causeOf(ctx, err)
}

// verify reads a backup. verdict is nil if the content matches the name; err is set if the backup
// cannot be read. The checksums that S3-compatible servers compute are no substitute: each product
// has others, and they do not show that the backup can be read back.
func (t *term) verify(ctx context.Context, b Backup) (verdict, err error) {
	ctx, progress, cancel := withStallLimit(ctx)
	defer cancel()
	r, err := t.cfg.Target.Open(ctx, b.Name)
	if err != nil {
		return nil, causeOf(ctx, err)
	}
	defer r.Close()
	h := sha256.New()
	if _, err := io.Copy(h, progressReader(ctx, progress, r)); err != nil {
		return nil, fmt.Errorf("read %s back for verification: %w", b.Name, causeOf(ctx, err))
	}
	if sum := [32]byte(h.Sum(nil)); sum != b.SHA256 {
		return fmt.Errorf("%s has the SHA-256 checksum %x, which does not match the one in its name", b.Name, sum), nil
	}
	return nil, nil
}

// withStallLimit returns a context that ends when progress has not been called for stallAfter. It
// cannot interrupt a file system that hangs: then the Keeper is stuck, begins no other attempt, and
// reports that the backup is overdue.
func withStallLimit(ctx context.Context) (limited context.Context, progress, cancel func()) {
	limited, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stallAfter, func() { end(fmt.Errorf("no progress for %s", stallAfter)) })
	return limited, func() { timer.Reset(stallAfter) }, func() {
		timer.Stop()
		end(nil)
	}
}

// progressReader reads from r until ctx ends, and calls progress after each read.
func progressReader(ctx context.Context, progress func(), r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		n, err := r.Read(p)
		progress()
		return n, err
	})
}

// causeOf returns the cause if ctx has ended, else err.
func causeOf(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
