//go:build linux

package config

import (
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	want := Config{Zone: "1", DrainTime: Duration(time.Minute), Labels: []string{"a=b"}}
	const clean = "zone: 1\ndrain-time: 1m\nlabel:\n- a=b\n"
	for _, text := range []string{clean, "\ufeff" + clean, strings.ReplaceAll(clean, "\n", "\r\n"), "---\n" + clean} {
		if got, err := parse([]byte(text)); err != nil || !got.Equal(want) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
	if got, err := parse(nil); err != nil || !got.Equal(Default()) {
		t.Errorf("an empty file: got %+v, %v", got, err)
	}
	for text, cause := range map[string]string{
		"zones: a":                  `"zones"`,
		"label:\n\t- a=b":           "indented with spaces",
		"drain-time: 10":            "not a duration",
		"label: [a]":                "NAME=VALUE",
		"metrics-interval: 10ms":    "between 1s and 5m",
		"envoy-arg: [--mode serve]": "the agent manages",
		"zone: a\nzone: b":          "already set",
		"zone: a\n# Z\xfcrich":      "line 2: the text is not UTF-8",
		"z\x00:\x00":                "NUL bytes",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

func TestSalvage(t *testing.T) {
	text := "\ufeffdata-dir: /srv/agent\r\nlabel: [a\r\n\tno-cache: true\r\ndrain-time: -1s\r\nenvoy-arg: [--mode]\r\nkeep-hung: false"
	want := Config{DataDir: "/srv/agent", NoCache: true, DrainTime: Default().DrainTime, KeepHung: new(false)}
	if got := salvage([]byte(text)); !got.Equal(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("zone: a\ndrain-time: 1m\nlabel: [a=b]\nenvoy-arg: [--concurrency=2]")
	f.Fuzz(func(t *testing.T, text string) {
		salvage([]byte(text))
		if c, err := parse([]byte(text)); err == nil && len(c.Args()) < len(c.EnvoyArgs) {
			t.Errorf("%q became %q", c.EnvoyArgs, c.Args())
		}
	})
}

func TestArgs(t *testing.T) {
	c := Config{EnvoyArgs: []string{"--concurrency=2", "--log-format", "a=%v", "--log-format b=%v"}}
	if got, want := c.Args(), []string{"--concurrency", "2", "--log-format", "a=%v", "--log-format b=%v"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReserve(t *testing.T) {
	l := Layout{Root: t.TempDir()}
	if err := errors.Join(l.Create(), l.Reserve()); err != nil {
		t.Fatal(err)
	}
	released := func() int64 {
		info, err := os.Stat(l.Private(reserveFile))
		if err != nil {
			t.Fatal(err)
		}
		return reserveSize - info.Size()
	}
	needs := func(size int64) func() error {
		return func() error {
			if released() < size {
				return &os.PathError{Op: "write", Err: syscall.ENOSPC}
			}
			return nil
		}
	}
	if err := l.withReserve(needs(reserveStep + 1)); err != nil || released() != 2*reserveStep {
		t.Errorf("a small write: got %v after releasing %d bytes", err, released())
	}
	if err := l.withReserve(needs(reserveSize + 1)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a large write: got %v", err)
	}
	if err := l.Reserve(); err != nil || released() != 0 {
		t.Errorf("refilling: got %v with %d bytes missing", err, released())
	}
}
