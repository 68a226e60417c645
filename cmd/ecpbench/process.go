package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	stopTimeout = 10 * time.Second // before a process is killed
	acksEvery   = 5 * time.Millisecond
)

// child is another process of this program: a server, or the newcomers of a
// connect storm.
type child struct {
	cmd      *exec.Cmd
	in       io.WriteCloser
	commands *json.Encoder
	answers  *json.Decoder
	first    answer // with the address of a server
}

// startServer starts this program as a server.
func startServer(ctx context.Context, name string, o *options, stderr io.Writer) (*child, error) {
	args := []string{
		"server", name, "--protocol", string(o.protocol),
		"--clusters", strconv.Itoa(o.clusters), "--endpoints", strconv.Itoa(o.endpoints),
		"--fleets", strconv.Itoa(o.fleets), "--authorities", o.authorities,
		"--profiled=" + strconv.FormatBool(o.profiled), "--resumed=" + strconv.FormatBool(o.resumed),
	}
	if name == release {
		args[1] = "ecp"
		return startProgram(ctx, filepath.Join(o.release, "ecpbench"), stderr, args)
	}
	return startChild(ctx, stderr, args...)
}

// startChild starts this program again and waits for its first answer. The
// process ends with the context, and when its standard input ends, which also
// happens when this process dies.
func startChild(ctx context.Context, stderr io.Writer, args ...string) (*child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	return startProgram(ctx, self, stderr, args)
}

func startProgram(ctx context.Context, path string, stderr io.Writer, args []string) (*child, error) {
	cmd := exec.CommandContext(ctx, path, args...) //nolint:gosec // it is a version of this program
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	c := &child{cmd: cmd, in: in, commands: json.NewEncoder(in), answers: json.NewDecoder(out)}
	a, err := c.answer()
	if err != nil {
		c.stop()
		if cause := context.Cause(ctx); cause != nil {
			err = cause // which ended the process
		}
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	c.first = a
	return c, nil
}

// stop ends the process, by force if it does not end by itself.
func (c *child) stop() {
	_ = c.in.Close() // which ends it
	late := time.AfterFunc(stopTimeout, func() { _ = c.cmd.Process.Kill() })
	defer late.Stop()
	_ = c.cmd.Wait() // it has reported its errors in its answers
}

func (c *child) answer() (answer, error) {
	var a answer
	if err := c.answers.Decode(&a); err != nil {
		return a, fmt.Errorf("the process ended: %w", err)
	}
	if a.Error != "" {
		return a, fmt.Errorf("the process says: %s", a.Error)
	}
	return a, nil
}

// do sends a command and returns the answer.
func (c *child) do(line command) (answer, error) {
	if err := c.commands.Encode(line); err != nil {
		return answer{}, fmt.Errorf("the process ended: %w", err)
	}
	return c.answer()
}

// settle makes the process free unused memory and returns its resident bytes.
func (c *child) settle(ctx context.Context, rest time.Duration) (uint64, error) {
	for range 2 {
		if _, err := c.do(command{Do: "settle"}); err != nil {
			return 0, err
		}
		if err := pause(ctx, rest); err != nil {
			return 0, err
		}
	}
	m, err := readMemory(c.cmd.Process.Pid)
	return m.resident, err
}

// awaitAcks waits until the server has read all acknowledgements that proxies
// have sent since it started.
func (c *child) awaitAcks(ctx context.Context, sent func() uint64) error {
	for {
		a, err := c.do(command{Do: "acks"})
		if err != nil {
			return err
		}
		n := sent()
		if a.Acks == n {
			return nil
		}
		if a.Acks > n {
			return fmt.Errorf("the server counts %d acknowledgements, %d were sent", a.Acks, n)
		}
		if err := pause(ctx, acksEvery); err != nil {
			return fmt.Errorf("the server counts %d acknowledgements of %d: %w", a.Acks, n, err)
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	wait.Sleep(ctx, d)
	return context.Cause(ctx)
}

// tick is the unit of CPU time in /proc/PID/stat.
const tick = 10 * time.Millisecond

// cpu is the CPU time that a process has used.
type cpu struct{ user, system time.Duration }

func (c cpu) total() time.Duration { return c.user + c.system }

func (c cpu) since(o cpu) cpu { return cpu{c.user - o.user, c.system - o.system} }

func readCPU(pid int) (cpu, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return cpu{}, fmt.Errorf("read CPU time: %w", err)
	}
	// The second field is the program's name, in parentheses; utime and
	// stime are the 14th and 15th.
	fields := strings.Fields(string(raw[bytes.LastIndexByte(raw, ')')+1:]))
	if len(fields) < 13 {
		return cpu{}, fmt.Errorf("read CPU time: %q has too few fields", raw)
	}
	user, err := strconv.ParseInt(fields[11], 10, 64)
	if err != nil {
		return cpu{}, fmt.Errorf("read CPU time: %w", err)
	}
	system, err := strconv.ParseInt(fields[12], 10, 64)
	if err != nil {
		return cpu{}, fmt.Errorf("read CPU time: %w", err)
	}
	return cpu{time.Duration(user) * tick, time.Duration(system) * tick}, nil
}

// memory is the resident memory of a process in bytes, now and at its peak.
type memory struct{ resident, peak uint64 }

func readMemory(pid int) (m memory, err error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return m, fmt.Errorf("read memory: %w", err)
	}
	for line := range strings.SplitSeq(string(raw), "\n") {
		name, value, _ := strings.Cut(line, ":")
		var into *uint64
		switch name {
		case "VmRSS":
			into = &m.resident
		case "VmHWM":
			into = &m.peak
		default:
			continue
		}
		kib, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		if err != nil {
			return m, fmt.Errorf("read memory: %w", err)
		}
		*into = kib << 10
	}
	return m, nil
}

// readWritten returns the bytes that a process has written to files and sockets. The kernel's count
// for the disk alone is useless, because it includes whole folios of the page cache.
func readWritten(pid int) (written uint64, err error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		_, value, _ := strings.Cut(string(raw), "\nwchar:")
		_, err = fmt.Sscan(value, &written)
	}
	if err != nil {
		return 0, fmt.Errorf("read the bytes written: %w", err)
	}
	return written, nil
}

// traffic is the TCP payload of a proxy's connection in bytes.
type traffic struct{ down, up uint64 }

func (t traffic) since(o traffic) traffic { return traffic{t.down - o.down, t.up - o.up} }
