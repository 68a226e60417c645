package main

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// duplicateSignalWithin is how long further signals count as copies of the first. Programs such as
// timeout signal both their child and its process group.
const duplicateSignalWithin = 250 * time.Millisecond

// watchSignals returns two contexts. stop ends with the first signal, or with ctx. abort ends only
// with a second signal, so it suits the clean-up.
//
// The signals remain caught after release, so that none can kill the process before it has printed
// what remains to be deleted.
func watchSignals(ctx context.Context) (stop, abort context.Context, release func()) {
	abort, cancelAbort := context.WithCancel(context.WithoutCancel(ctx))
	stop, cancelStop := context.WithCancel(ctx)

	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	// A closed terminal ends the run too, except under nohup.
	hangups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(hangups, syscall.SIGHUP)
	}
	// Ctrl-C also ends a reader such as tee. The next line of output must not kill this process.
	signal.Ignore(syscall.SIGPIPE)

	var watcher sync.WaitGroup
	watcher.Go(func() {
		var first time.Time
		for {
			select {
			case <-abort.Done():
				return
			case <-hangups:
			case <-signals:
				if first.IsZero() {
					first = time.Now()
				} else if time.Since(first) > duplicateSignalWithin {
					cancelAbort()
				}
			}
			cancelStop()
		}
	})
	return stop, abort, func() {
		cancelStop()
		cancelAbort()
		watcher.Wait()
	}
}
