package hostmem

import (
	"testing"
	"testing/fstest"
)

// machine has 1,024,000 bytes available. The names of files are relative to the cgroup mount.
func machine(membership string, files map[string]string) fstest.MapFS {
	root := fstest.MapFS{
		"proc/meminfo":     {Data: []byte("MemTotal: 9000 kB\nMemAvailable:    1000 kB\n")},
		"proc/self/cgroup": {Data: []byte(membership)},
	}
	for name, text := range files {
		root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return root
}

func TestSpare(t *testing.T) {
	type files = map[string]string
	for _, c := range []struct {
		name, membership string
		files            files
		want             int64
	}{
		{"no limit", "0::/a\n", files{"a/memory.max": "max", "a/memory.stat": "anon 100"}, 1_024_000},
		{"container", "0::/\n", files{"memory.max": "500", "memory.stat": "anon 100"}, 400},
		{"parent's limit", "0::/a/b\n", files{"a/memory.max": "500", "a/memory.stat": "anon 300"}, 200},
		{"throttled", "0::/a\n", files{"a/memory.high": "50", "a/memory.stat": "anon 100"}, 0},
		{"hidden", "0::/a\n", nil, 0},
		{
			"version 1 container", "4:memory:/docker/a\n0::/\n",
			files{"memory/memory.limit_in_bytes": "500", "memory/memory.stat": "rss 1\ntotal_rss 100"},
			400,
		},
		{
			"version 1 container in a limited parent", "4:memory:/pod/a\n0::/\n",
			files{
				"memory/memory.limit_in_bytes": "9223372036854771712",
				"memory/memory.stat":           "hierarchical_memory_limit 500\ntotal_rss 100",
			},
			400,
		},
	} {
		if got := Spare(machine(c.membership, c.files)); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func FuzzSpare(f *testing.F) {
	f.Add("0::/../..\n4:cpu,memory:/a\n0::/\n", "500", "anon 100")
	f.Fuzz(func(t *testing.T, membership, limit, stat string) {
		got := Spare(machine(membership, map[string]string{"memory.max": limit, "memory.stat": stat}))
		if got < 0 || got > 1_024_000 {
			t.Errorf("%d bytes are spare", got)
		}
	})
}
