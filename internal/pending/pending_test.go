package pending

import (
	"net"
	"slices"
	"testing"
)

// conn notes that it was closed.
type conn struct {
	name   string
	closed *[]string
}

func (d conn) Close() error {
	*d.closed = append(*d.closed, d.name)
	return nil
}

func at(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }

// TestTheMostFrequentAddressGoesFirst: a stranger with many connections closes its own ones, the oldest first.
func TestTheMostFrequentAddressGoesFirst(t *testing.T) {
	l := New(3)
	var closed []string
	add := func(name, ip string) func() bool { return l.Add(conn{name, &closed}, at(ip)) }
	proxy := add("proxy", "10.0.0.1")
	first := add("first", "fd00::1")
	second := add("second", "fd00::2") // of the same host
	add("third", "fd00::3")
	other := add("other", "10.0.0.2")
	if want := []string{"first", "second"}; !slices.Equal(closed, want) {
		t.Fatalf("closed %v, want %v", closed, want)
	}
	if first() || second() || !proxy() || !proxy() || !other() {
		t.Error("release does not say who was closed")
	}
	if l.count != 1 || len(l.from) != 1 {
		t.Errorf("%d connections of %d hosts are left, want the third one", l.count, len(l.from))
	}
}
