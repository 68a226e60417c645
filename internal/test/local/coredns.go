package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// CoreDNS is a running DNS server for tests. It serves the zone example.com.
type CoreDNS struct {
	*launch.Process

	Address string
	zone    string // a file
}

// StartCoreDNS starts a server with the given records, in zone file syntax.
func StartCoreDNS(ctx context.Context, dir string, records ...string) (*CoreDNS, error) {
	bins, err := Make(ctx, "registries")
	if err != nil {
		return nil, err
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		return nil, err
	}
	c := &CoreDNS{Address: launch.Loopback(ports[0]), zone: filepath.Join(dir, "zone")}
	file := filepath.Join(dir, "Corefile")
	settings := fmt.Sprintf("example.com:%d {\n bind 127.0.0.1\n file %s {\n  reload 100ms\n }\n}\n", ports[0], c.zone)
	if err := errors.Join(c.Put(records...), os.WriteFile(file, []byte(settings), 0o600)); err != nil {
		return nil, fmt.Errorf("start coredns: %w", err)
	}
	c.Process, err = launch.Start(launch.Command{Path: bins[1], Stop: "TERM", Log: filepath.Join(dir, "coredns.log"), Args: []string{"-conf", file}})
	if err != nil {
		return nil, fmt.Errorf("start coredns: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	if err := c.WaitUntil(ctx, func(ctx context.Context) bool { return takes(ctx, c.Address) }); err != nil {
		c.Kill()
		return nil, fmt.Errorf("start coredns: %w", err)
	}
	return c, nil
}

// Put replaces the records. The server reloads them asynchronously.
func (c *CoreDNS) Put(records ...string) error {
	// It reads the file again when the serial number has changed.
	soa := fmt.Sprintf("@ 0 SOA ns.example.com. root.example.com. %d 0 0 0 0", uint32(time.Now().UnixMilli()))
	text := strings.Join(append([]string{"$ORIGIN example.com.", soa, "@ 0 NS ns.example.com."}, records...), "\n")
	if err := os.WriteFile(c.zone+".new", []byte(text+"\n"), 0o600); err != nil {
		return err
	}
	return os.Rename(c.zone+".new", c.zone)
}
