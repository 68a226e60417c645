package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"
)

// profiledChanges is the least number of changes that a profile covers: it takes
// only a hundred samples a second.
const profiledChanges = 300

// spareFiles is how many files a process has open besides its connections.
const spareFiles = 64

// release names the other version that --release compares this one with.
const (
	release      = "release"
	releaseUsage = "compare this version with the one whose binaries are in `DIR`; ratios are relative to that"
)

// options are the flags of fanout and connect; changes is 0 for connect.
type options struct {
	protocol            protocol
	clusters, endpoints int
	fleets              int
	// profiled makes a server process sample more allocations. resumed tells it
	// that its clients are configured already.
	profiled, resumed bool
	// authorities is the directory with the authorities that certify the proxies; empty: no TLS.
	authorities string
	// metrics is how often the proxies of a client process send metrics; 0: never.
	metrics time.Duration
	// nice is added to the nice value of the client processes.
	nice int
	// roundRobin makes their proxies try the nodes in turn, instead of at random.
	roundRobin bool
	loops      loops

	streams, rounds, changes, parallel int
	rate                               int           // changes per second; 0: one at a time
	lasting                            time.Duration // how long to write changes at the rate
	distinct, again, drain, storm      bool
	servers                            []string
	tls                                bool   // measure ecp with and without certificates instead
	strategy, bin                      string // measure rollouts with it and with now instead, of this envoy-control-plane
	release                            string // compare ecp with the binaries in this directory instead
	requestLog                         bool   // measure with and without a flood of request logs instead
	timeout, settle                    time.Duration
	output, profile                    string
}

// addFixture adds the flags that a server process has too.
func (o *options) addFixture(f *pflag.FlagSet) {
	f.StringVar((*string)(&o.protocol), "protocol", string(delta), "xDS protocol variant: delta or sotw")
	f.IntVar(&o.clusters, "clusters", 100, "clusters per fleet")
	f.IntVar(&o.endpoints, "endpoints", 10, "endpoints per cluster")
	f.BoolVar(&o.profiled, "profiled", false, "sample more allocations")
	f.BoolVar(&o.resumed, "resumed", false, "serve clients that are already configured")
	f.IntVar(&o.fleets, "fleets", 1, "number of fleets, each with its own clusters; proxies are spread across them")
	f.StringVar(&o.authorities, "authorities", "", "directory of the CAs that issue the proxy certificates")
	for _, name := range []string{"profiled", "resumed", "authorities"} {
		f.Lookup(name).Hidden = true
	}
}

func (o *options) addFlags(f *pflag.FlagSet) {
	o.addFixture(f)
	f.IntVar(&o.streams, "streams", 1000, "number of proxies, each with one connection and one stream")
	f.IntVar(&o.rounds, "rounds", 5, "number of times to measure each server")
	f.IntVar(&o.parallel, "parallel", 256, "number of proxies that connect concurrently")
	f.BoolVar(&o.distinct, "distinct", false, "also subscribe each proxy to a unique name that does not exist")
	f.StringSliceVar(&o.servers, "servers", serverNames(), "servers to measure; ratios require b0")
	f.BoolVar(&o.tls, "tls", false, "measure ecp with and without mTLS; ratios are relative to plaintext")
	f.StringVar(&o.release, "release", "", releaseUsage)
	f.DurationVar(&o.settle, "settle", 300*time.Millisecond, "time to wait before reading a server's memory usage")
	f.DurationVar(&o.timeout, "timeout", 15*time.Minute, "time limit for the whole run")
	f.StringVarP(&o.output, "output", "o", "table", "output format: table or json")
	f.StringVar(&o.profile, "profile", "",
		"write CPU and heap profiles of each server to `DIR`, from an extra round that is excluded from the results")
}

func (o *options) checkFixture() error {
	switch {
	case o.protocol != delta && o.protocol != stateOfTheWorld:
		return misuse("--protocol is %q; it must be delta or sotw", o.protocol)
	case o.clusters < 1 || o.clusters > 10_000:
		return misuse("--clusters is %d; it must be 1 to 10000", o.clusters)
	case o.fleets < 1 || o.fleets > 10_000:
		return misuse("--fleets is %d; it must be 1 to 10000", o.fleets)
	case o.endpoints < 1 || o.endpoints > 250:
		return misuse("--endpoints is %d; it must be 1 to 250", o.endpoints)
	}
	return nil
}

func (o *options) check() error {
	if err := o.checkFixture(); err != nil {
		return err
	}
	for _, n := range []struct {
		flag  string
		value int
	}{{"streams", o.streams}, {"rounds", o.rounds}, {"parallel", o.parallel}} {
		if n.value < 1 {
			return misuse("--%s is %d; it must be at least 1", n.flag, n.value)
		}
	}
	if (o.again || o.drain) && o.fleets > 1 || o.fleets > o.streams {
		return misuse("--fleets is %d; it must not exceed --streams, and must be 1 with --again or --drain", o.fleets)
	}
	if o.output != "table" && o.output != "json" {
		return misuse("--output is %q; it must be table or json", o.output)
	}
	if o.timeout <= 0 || o.settle < 0 {
		return misuse("--timeout must be positive, and --settle must not be negative")
	}
	switch {
	case o.release != "" && (o.tls || o.strategy != ""):
		return misuse("--release cannot be combined with --tls or --strategy")
	case o.release != "":
		o.servers = []string{release, "ecp"}
	case o.tls:
		o.servers = []string{"ecp", ecpTLS}
	case o.requestLog:
		o.servers, o.strategy = []string{atOnce, flooded}, atOnce
		return o.checkNode()
	case o.strategy != "":
		o.servers = []string{atOnce, o.strategy}
		return o.checkStrategy()
	default:
		if err := checkNames(o.servers, serverNames()); err != nil {
			return err
		}
	}
	return o.checkFiles()
}

// checkNames checks --servers.
func checkNames(servers, names []string) error {
	if len(servers) == 0 {
		return misuse("--servers is empty; valid values are %s", strings.Join(names, ", "))
	}
	for i, name := range servers {
		if !slices.Contains(names, name) {
			return misuse("--servers contains unknown server %q; valid values are %s", name, strings.Join(names, ", "))
		}
		if slices.Contains(servers[:i], name) {
			return misuse("--servers lists %s twice", name)
		}
	}
	return nil
}

// checkFiles checks that this process and the server may open a file per
// connection.
func (o *options) checkFiles() error {
	limit, err := openFileLimit()
	if err != nil {
		return err
	}
	if uint64(o.streams)+spareFiles > limit {
		return misuse("--streams is %d, but a process may open only %d files", o.streams, limit)
	}
	return nil
}

func openFileLimit() (uint64, error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("read the limit of open files: %w", err)
	}
	return limit.Cur, nil
}

// forProfile returns the options of the extra round that writes profiles.
func (o *options) forProfile() *options {
	p := *o
	p.profiled = true
	if p.changes > 0 {
		p.changes = min(max(p.changes, profiledChanges), maxChanges-maxSpare)
	}
	return &p
}

func (o *options) makeProfileDir() error {
	if o.profile == "" {
		return nil
	}
	if err := os.MkdirAll(o.profile, 0o750); err != nil {
		return fmt.Errorf("make the profile directory: %w", err)
	}
	return nil
}
