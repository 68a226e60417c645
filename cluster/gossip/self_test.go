package gossip

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

func TestChooseOwnAddress(t *testing.T) {
	const mine, mine6, old, old6 = "10.0.0.1", "fd00::1", "10.0.0.2", "fd00::2"
	isOwn := func(ip net.IP) bool { return ip.String() == mine || ip.String() == mine6 }
	for _, c := range []struct {
		found        []string
		own, foreign string
	}{
		{nil, "", ""},
		{[]string{old}, "", old},
		{[]string{old, mine}, mine, old},
		{[]string{mine6, mine, old6}, mine, old6},
		{[]string{old6, old}, "", old},
		{[]string{mine6}, mine6, ""},
	} {
		var addrs []net.IPAddr
		for _, text := range c.found {
			addrs = append(addrs, net.IPAddr{IP: net.ParseIP(text)})
		}
		if own, foreign := choose(addrs, isOwn); own != c.own || foreign != c.foreign {
			t.Errorf("%q: own %q, foreign %q; want %q and %q", c.found, own, foreign, c.own, c.foreign)
		}
	}
	if !onThisMachine(net.ParseIP("127.0.0.1")) || onThisMachine(net.ParseIP("192.0.2.1")) {
		t.Error("a loopback address is own, one of a documentation network is not")
	}
}

func TestOwnAddressDuringDNSOutage(t *testing.T) {
	const bind, local, foreign = "127.0.0.2", "127.0.0.3", "192.0.2.1"
	for name, c := range map[string]struct {
		cluster      string
		outage       time.Duration
		dropsQueries bool
		turnedOff    bool
		record, want string
	}{
		"failing name server": {cluster: "c", outage: time.Hour, record: local, want: bind},
		"silent name server":  {cluster: "c", outage: time.Hour, dropsQueries: true, record: local, want: bind},
		"short outage":        {cluster: "c", outage: 5 * time.Second, record: local, want: local},
		"behind NAT":          {cluster: "c", record: foreign, want: foreign},
		"turned off":          {cluster: "c", turnedOff: true, outage: time.Minute, record: local, want: local},
		"new node":            {outage: time.Minute, record: local, want: local},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := New(Config{
				Bind: bind, Advertise: "node.test", StartWithoutDNS: !c.turnedOff, Log: slog.New(slog.DiscardHandler),
				Meta: func() *clusterpb.Meta { return &clusterpb.Meta{ClusterId: c.cluster} },
			})
			began := time.Now()
			g.lookupIP = func(ctx context.Context, _ string) ([]net.IPAddr, error) {
				if c.dropsQueries {
					<-ctx.Done()
				}
				if time.Since(began) < c.outage {
					return nil, &net.DNSError{IsTemporary: true}
				}
				return []net.IPAddr{{IP: net.ParseIP(c.record)}}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			defer cancel()
			got, err := g.ownAddress(ctx)
			if guessed := g.guessed.Load(); got != c.want || guessed != (c.want == bind) {
				t.Errorf("%s: got %q (guessed: %t, error: %v), want %s", name, got, guessed, err, c.want)
			}
		})
	}
}
