package gateway

import "cmp"

// memo holds the results of a pure function for the current and the previous translation.
type memo[T any] struct {
	current, previous map[string]*outcome[T]
}

type outcome[T any] struct {
	value T
	err   error
}

func (m *memo[T]) begin() {
	m.previous, m.current = m.current, nil
}

func (m *memo[T]) get(key string, compute func(string) (T, error)) (T, error) {
	o := cmp.Or(m.current[key], m.previous[key])
	if o == nil {
		o = &outcome[T]{}
		o.value, o.err = compute(key)
	}
	if m.current == nil {
		m.current = make(map[string]*outcome[T], len(m.previous))
	}
	m.current[key] = o
	return o.value, o.err
}
