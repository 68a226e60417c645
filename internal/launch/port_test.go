package launch_test

import (
	"net"
	"os/exec"
	"runtime"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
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

// keepStartingProcesses starts processes until the test ends. Until it executes its program, each
// of them holds copies of the test's sockets.
func keepStartingProcesses(t *testing.T) {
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
}

func TestPortIsFreeWhileProcessesStart(t *testing.T) {
	keepStartingProcesses(t)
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

func TestStoppedUpstreamFreesItsPortWhileProcessesStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux to shut down a listening socket")
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	keepStartingProcesses(t)
	for range 2000 {
		upstream, err := launch.StartUpstream(launch.Loopback(ports[0]), launch.UpstreamHandler("web"))
		if err != nil {
			t.Fatal(err)
		}
		if err := upstream.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
