//go:build full

package gossip

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestNameThatResolvesToLoopback(t *testing.T) {
	if !namespace.Enter(t, func() error { return nil }) {
		return
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	hosts := filepath.Join(t.TempDir(), "hosts")
	check(os.WriteFile(hosts, []byte("127.0.0.1 localhost\n127.0.1.1 debian both\n10.0.0.9 both\n"), 0o644))
	check(syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, ""))
	advertises := func(name, bind, want string) {
		t.Helper()
		if got, err := New(Config{Advertise: name, Bind: bind}).lookupSelf(t.Context()); got != want {
			t.Errorf("%s on %s gossips %s (%v), want %s", name, bind, got, err, want)
		}
	}
	advertises("debian", "0.0.0.0", "127.0.1.1") // there is no network yet
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1, Name: "lo"}}
	address := &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv4(10, 0, 2, 15))}
	check(netlink.AddrAdd(lo, address))
	advertises("debian", "0.0.0.0", "10.0.2.15")
	advertises("debian", "10.0.0.8", "10.0.0.8")
	advertises("both", "::", "10.0.0.9")
	advertises("debian", "127.0.1.1", "127.0.1.1")
	advertises("localhost", "0.0.0.0", "127.0.0.1")
	advertises("127.0.0.2", "0.0.0.0", "127.0.0.2")

	// Other nodes reach a node whose guess leads nowhere.
	wrong := New(Config{
		Bind: "0.0.0.0", Port: 7946, Advertise: "debian", Log: slog.New(slog.DiscardHandler),
		Meta: func() *clusterpb.Meta { return &clusterpb.Meta{ServerId: "a/1", Host: "debian", RaftPort: 7000} },
	})
	check(wrong.Start(t.Context()))
	defer wrong.Close()
	check(netlink.AddrDel(lo, address))
	other, self := start(t, "b/1", 7947, "debian:7946"), wrong.list.LocalNode()
	testkit.Eventually(t, "a probe succeeds", func() error {
		_, err := other.list.Ping(self.Name, &net.UDPAddr{IP: self.Addr, Port: int(self.Port)})
		return err
	})
}
