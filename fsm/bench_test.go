package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// large returns the state of 100 fleets with 800 resources each and 10,000
// connected proxies.
func large(b *testing.B) *machine {
	b.Helper()
	m := newMachine(b)
	body := string(bytes.Repeat([]byte("x"), 300))
	for f := range 100 {
		fleet := fmt.Sprintf("fleet-%d", f)
		m.ok(putFleet("default", fleet))
		var resources []*fsmpb.Resource
		for i := range 800 {
			resources = append(resources, resource(fsm.TypeCluster, fmt.Sprintf("cluster-%d", i), body+fmt.Sprint(f, i)))
		}
		m.ok(change(fleet, resources...))
	}
	for i := range uint64(100) {
		var reports []*fsmpb.ProxyReport
		for j := range uint64(100) {
			n := 100*i + j
			reports = append(reports, connected("default", fmt.Sprintf("proxy-%d", n), n, fmt.Sprintf("fleet-%d", i)))
		}
		m.ok(report("n1", 1, i+1, reports...))
	}
	return m
}

func BenchmarkSnapshot(b *testing.B) {
	m := large(b)
	b.Run("write", func(b *testing.B) {
		for b.Loop() {
			if err := m.state.WriteSnapshot(io.Discard); err != nil {
				b.Fatal(err)
			}
		}
	})
	file := snapshot(b, m.state)
	b.Run("read", func(b *testing.B) {
		b.SetBytes(int64(len(file)))
		for b.Loop() {
			if _, err := fsm.ReadSnapshot(bytes.NewReader(file)); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("restore", func(b *testing.B) {
		sum := m.take(m)
		for n := 0; b.Loop(); n++ {
			m.ok(restore(sum, fmt.Sprint("epoch-", n)))
		}
	})
}

// BenchmarkPutEndpoints applies entries of ten writes, which replace the endpoints of the same services.
func BenchmarkPutEndpoints(b *testing.B) {
	const services, perEntry = 64, 10
	commands := make([]*fsmpb.Command, 2*services)
	for i := range commands {
		commands[i] = putEndpoints(fmt.Sprint("service-", i%services), fmt.Sprintf("%400d", i))
	}
	state, next := newMachine(b).state, 0
	b.ReportAllocs()
	for b.Loop() {
		entry := &fsmpb.Entry{Stamp: state.Stamp() + 1e6}
		for range perEntry {
			entry.Commands = append(entry.Commands, commands[next%len(commands)])
			next++
		}
		var events []*fsmpb.Event
		if state, _, events = state.Apply(state.Index()+1, entry); len(events) != perEntry {
			b.Fatalf("%d of %d writes changed the state", len(events), perEntry)
		}
	}
}

// BenchmarkChangeFleet changes one or all of a fleet's 35,000 clusters, about 10 MB as JSON.
func BenchmarkChangeFleet(b *testing.B) {
	const clusters = 35_000
	version := func(v, count int) *fsmpb.Command {
		resources := make([]*fsmpb.Resource, count)
		for i := range resources {
			resources[i] = resource(fsm.TypeCluster, fmt.Sprint("cluster-", i), fmt.Sprintf("%40d %40d", v, i))
		}
		return change("edge", resources...)
	}
	m := newMachine(b)
	m.ok(putFleet("default", "edge"))
	m.ok(version(1, clusters))
	for _, count := range []int{1, clusters} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			entry := &fsmpb.Entry{Commands: []*fsmpb.Command{version(2, count)}}
			b.ReportAllocs()
			for b.Loop() {
				if _, results, _ := m.state.Apply(m.state.Index()+1, entry); len(results[0].Changed) != count {
					b.Fatalf("%d of %d clusters changed: %s", len(results[0].Changed), count, results[0].Detail)
				}
			}
		})
	}
}
