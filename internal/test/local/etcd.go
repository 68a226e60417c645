package local

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/launch"
)

// EtcdOptions configure a member of an etcd cluster, which benchmarks use as a baseline.
type EtcdOptions struct {
	// Bin is the path of the etcd binary.
	Bin string
	ID  string
	// Dir holds the data and the log; it is created if missing.
	Dir string
	// Client and Peer are its ports.
	Client, Peer int
	// Members lists "id=peer URL" for all members of a new cluster, see EtcdMember.
	Members []string
	// Under is an optional wrapper command, with its arguments, that runs etcd.
	Under []string
}

// EtcdMember formats an element of EtcdOptions.Members.
func EtcdMember(id string, peer int) string { return id + "=" + etcdURL(peer) }

func etcdURL(port int) string { return "http://" + launch.Loopback(port) }

// StartEtcd starts a member with etcd's defaults and does not wait for it to become ready. It runs
// until Stop is called or the current process exits.
func StartEtcd(o EtcdOptions) (*launch.Process, error) {
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("start etcd %s: %w", o.ID, err)
	}
	c := launch.Command{
		Path: o.Bin, Stop: "TERM", Log: filepath.Join(o.Dir, "etcd.log"),
		Args: []string{
			"--name", o.ID, "--data-dir", filepath.Join(o.Dir, "data"),
			"--listen-client-urls", etcdURL(o.Client), "--advertise-client-urls", etcdURL(o.Client),
			"--listen-peer-urls", etcdURL(o.Peer), "--initial-advertise-peer-urls", etcdURL(o.Peer),
			"--initial-cluster", strings.Join(o.Members, ","),
		},
	}
	process, err := launch.Start(c.Under(o.Under))
	if err != nil {
		return nil, fmt.Errorf("start etcd %s: %w", o.ID, err)
	}
	return process, nil
}
