package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// errUnused is the result of an update for a resource that is neither stored nor needed.
var errUnused = errors.New("the resource is unused")

// mirror keeps one kind of the tenant's resources, endpoints or secrets, equal to the cluster. Its
// queue handles updates and deletions, and a fleet calls [mirror.syncAll] before it writes documents.
// T describes the stored content of a resource; its zero value means that there is none.
type mirror[T comparable] struct {
	queue *queue
	// update makes the tenant's resource current, and records what it has written in stored.
	update func(ctx context.Context, name string, stored *T) error

	mu      sync.Mutex
	entries map[string]*mirrored[T]
}

type mirrored[T comparable] struct {
	mu     sync.Mutex // held during a write, so that older content cannot overtake newer content
	stored T
	// written is when stored last changed.
	written time.Time
	// dropped means that the entry has left the map.
	dropped bool
}

func newMirror[T comparable](c *Controller, name string, update func(context.Context, string, *T) error) *mirror[T] {
	m := &mirror[T]{update: update, entries: map[string]*mirrored[T]{}}
	m.queue = c.newQueue(name, m.sync)
	return m
}

// lock returns the locked entry of a resource, and creates it if necessary.
func (m *mirror[T]) lock(name string) *mirrored[T] {
	for {
		m.mu.Lock()
		e := m.entries[name]
		if e == nil {
			e = &mirrored[T]{}
			m.entries[name] = e
		}
		m.mu.Unlock()
		if e.mu.Lock(); !e.dropped {
			return e
		}
		e.mu.Unlock()
	}
}

func (m *mirror[T]) get(name string) T {
	e := m.lock(name)
	defer e.mu.Unlock()
	return e.stored
}

func (m *mirror[T]) sync(ctx context.Context, name string) error {
	e := m.lock(name)
	defer e.mu.Unlock()
	before := e.stored
	err := m.update(ctx, name, &e.stored)
	if e.stored != before {
		e.written = time.Now()
	}
	if !errors.Is(err, errUnused) {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, name)
	e.dropped = true
	return nil
}

// syncAll writes resources now. One that the nodes refuse does not block the others or the caller.
func (m *mirror[T]) syncAll(ctx context.Context, names []string) error {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, name := range names {
		group.Go(func() error {
			err := m.sync(ctx, name)
			if err != nil {
				m.queue.Add(name)
			}
			if isRefusal(err) {
				return nil
			}
			return err
		})
	}
	return group.Wait()
}

func (m *mirror[T]) has(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[name] != nil
}

func (m *mirror[T]) names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.entries))
}

func (m *mirror[T]) addAll() {
	for _, name := range m.names() {
		m.queue.Add(name)
	}
}

// audit replaces what the mirror knows with a listing of the tenant, and queues every resource. It
// ignores the listing for resources that have been written since it began.
func (m *mirror[T]) audit(began time.Time, listed map[string]T, replace func(stored *T, listed T)) {
	for _, name := range slices.AppendSeq(m.names(), maps.Keys(listed)) {
		e := m.lock(name)
		if e.written.Before(began) {
			replace(&e.stored, listed[name])
		}
		e.mu.Unlock()
		m.queue.Add(name)
	}
}
