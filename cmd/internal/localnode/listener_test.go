package localnode

import (
	"slices"
	"strings"
	"testing"
)

const socketTable = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 11
   1: 0100007F:1F90 0100007F:9C40 01 00000000:00000000 00:00000000 00000000  1001        0 12
   2: 00000000:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 13
`

func TestListenerOwners(t *testing.T) {
	t.Parallel()
	for port, want := range map[int][]string{8080: {"1000"}, 80: {"0"}, 40000: nil} {
		if got := listenerOwners(socketTable, port); !slices.Equal(got, want) {
			t.Errorf("port %d: got %q, want %q", port, got, want)
		}
	}
}

func FuzzListenerOwners(f *testing.F) {
	f.Add(socketTable, 8080)
	f.Fuzz(func(t *testing.T, table string, port int) {
		owners := listenerOwners(table, port)
		// An empty ID would match a SUDO_UID that is not set.
		if slices.Contains(owners, "") || len(owners) > strings.Count(table, "\n")+1 {
			t.Errorf("got %q", owners)
		}
	})
}
