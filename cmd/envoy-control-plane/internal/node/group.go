package node

import (
	"context"
	"fmt"
	"log/slog"
)

// part runs in the background until group.stop. Each part has its own context, so
// that parts can stop one after the other.
type part struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// group starts and stops parts.
type group struct {
	log    *slog.Logger
	parts  [stageCount][]*part
	failed chan error // capacity 1: the first part that ended by itself
}

func newGroup(log *slog.Logger) *group {
	return &group{log: log, failed: make(chan error, 1)}
}

// start runs f in the background. Only stop ends its context.
func (g *group) start(st stage, name string, f func(ctx context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &part{name: name, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = f(ctx)
		if ctx.Err() != nil {
			return // stop has ended it
		}
		err := fmt.Errorf("%s stopped unexpectedly", name)
		if p.err != nil {
			err = fmt.Errorf("%s: %w", name, p.err)
		}
		select {
		case g.failed <- err:
		default: // another part was first
		}
	}()
	g.parts[st] = append(g.parts[st], p)
}

// stop ends a part and waits for it, at most until ctx ends.
func (g *group) stop(ctx context.Context, p *part) {
	p.cancel()
	select {
	case <-p.done:
		if p.err != nil {
			g.log.Warn("a component stopped with an error", "part", p.name, "error", p.err)
		}
	case <-ctx.Done():
		g.log.Warn("a component did not stop in time", "part", p.name)
	}
}
