package launch_test

import (
	"net"
	"os/exec"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/deploy/local/launch"
)

// Tests choose ports side by side, and use them a while later.
func TestNobodyGetsTheSamePort(t *testing.T) {
	t.Parallel()
	var group sync.WaitGroup
	var given sync.Map
	for range 20 {
		group.Go(func() {
			for range 4 {
				ports, err := launch.FreePorts(15)
				if err != nil || len(ports) != 15 {
					t.Errorf("%v, %v", ports, err)
				}
				for _, port := range ports {
					if _, known := given.LoadOrStore(port, true); known {
						t.Errorf("port %d was given twice", port)
					}
				}
			}
		})
	}
	group.Wait()
}

// Until it executes its program, a child process holds copies of its parent's sockets, including
// those with which FreePorts probes a port.
func TestPortIsFreeWhileProcessesStart(t *testing.T) {
	var starting sync.WaitGroup
	t.Cleanup(starting.Wait)
	for range 4 {
		starting.Go(func() {
			for t.Context().Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 200 {
		ports, err := launch.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", launch.Loopback(ports[0]))
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}
