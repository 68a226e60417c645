package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Ports are the ports of a node.
type Ports struct{ HTTP, Metrics, XDS, Raft, Gossip int }

// PortsAt returns the default ports, each plus an offset.
func PortsAt(offset int) Ports {
	return Ports{HTTP: 8080 + offset, Metrics: 9090 + offset, XDS: 18000 + offset, Raft: 7000 + offset, Gossip: 7946 + offset}
}

// NodeOptions describe how to run a node of the control plane.
type NodeOptions struct {
	// Bin is the path of the envoy-control-plane binary.
	Bin string
	ID  string
	// Host is the IP address that the node listens on. The default is 127.0.0.1.
	Host string
	// Dir holds the data and the log; it is created if missing.
	Dir   string
	Ports Ports
	// Join lists the gossip addresses of all nodes in the cluster. Expect is the number of nodes
	// that bootstrap the cluster. If neither is set, the node forms a single-node cluster.
	Join   []string
	Expect int
	// DatabaseURL is the URL of the archive database. If empty, there is no archive.
	DatabaseURL string
	// Args and Env are added last, so they override the others.
	Args, Env []string
	// Under is an optional wrapper command, with its arguments, that runs the node.
	Under []string
}

// Node is a running node.
type Node struct {
	*Process
	ID    string
	Host  string
	Ports Ports
}

// StartNode starts a node and does not wait for it to become ready. It runs until Stop is called or
// the current process exits.
func StartNode(o NodeOptions) (*Node, error) {
	if o.Host == "" {
		o.Host = "127.0.0.1"
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("start node %s: %w", o.ID, err)
	}
	args := []string{
		"serve", "--node-id", o.ID, "--data-dir", filepath.Join(o.Dir, "data"), "--bind", o.Host,
		"--http-port", strconv.Itoa(o.Ports.HTTP), "--metrics-port", strconv.Itoa(o.Ports.Metrics),
		"--xds-port", strconv.Itoa(o.Ports.XDS), "--raft-port", strconv.Itoa(o.Ports.Raft),
		"--gossip-port", strconv.Itoa(o.Ports.Gossip),
	}
	if len(o.Join) > 0 {
		args = append(args, "--join", strings.Join(o.Join, ","), "--bootstrap-expect", strconv.Itoa(o.Expect))
	}
	c := Command{
		Path: o.Bin, Args: append(args, o.Args...), Stop: "TERM",
		Env: append([]string{"DATABASE_URL=" + o.DatabaseURL}, o.Env...),
		Log: filepath.Join(o.Dir, "node.log"),
	}
	process, err := Start(c.Under(o.Under))
	if err != nil {
		return nil, fmt.Errorf("start node %s: %w", o.ID, err)
	}
	return &Node{Process: process, ID: o.ID, Host: o.Host, Ports: o.Ports}, nil
}

// URL returns the address of the REST API.
func (n *Node) URL() string { return "http://" + net.JoinHostPort(n.Host, strconv.Itoa(n.Ports.HTTP)) }

// XDS returns the host and port that Envoys connect to.
func (n *Node) XDS() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Ports.XDS)) }

// WaitReady waits until the node is ready. It returns an error if the node exits or ctx is done
// first.
func (n *Node) WaitReady(ctx context.Context) error {
	last := "it does not listen yet"
	for {
		ok, said := ready(ctx, n.URL()+"/ready")
		if ok {
			return nil
		}
		if said != "" {
			last = said
		}
		select {
		case <-n.Done():
			return fmt.Errorf("node %s has ended, its log ends with:\n%s", n.ID, n.logTail())
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w: %s", n.ID, context.Cause(ctx), last)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Answers returns a readiness check that waits for status 200 from a URL.
func Answers(url string) func(context.Context) bool {
	return func(ctx context.Context) bool {
		ok, _ := ready(ctx, url)
		return ok
	}
}

func ready(ctx context.Context, url string) (ok bool, said string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return false, err.Error()
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false, ""
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	return resp.StatusCode == http.StatusOK, strings.TrimSpace(string(body)) + errorText(errors.Join(err, resp.Body.Close()))
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return " (" + err.Error() + ")"
}
