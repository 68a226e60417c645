package dev

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/org/envoy-control-plane/deploy/examples"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// sampleRecord is the file with the port offset for which the sample was applied.
func (c *cluster) sampleRecord() string { return filepath.Join(c.Dir, "sample-port-offset") }

// hasSample reports whether an earlier run has applied the sample. Applying it again would undo the
// user's changes. That is necessary only after the ports have changed, because the sample names them.
func (c *cluster) hasSample() bool {
	recorded, err := os.ReadFile(c.sampleRecord())
	return err == nil && string(bytes.TrimSpace(recorded)) == strconv.Itoa(c.PortOffset)
}

// recordSample must follow the writes of the sample, so that the next run completes an interrupted one.
func (c *cluster) recordSample(context.Context) error {
	if err := atomicfile.Write(c.sampleRecord(), fmt.Appendln(nil, c.PortOffset), 0o600); err != nil {
		return fmt.Errorf("dev: cannot record that the sample was applied: %w", err)
	}
	return nil
}

// applySample applies the quickstart, with the offset added to its port, and the sample site.
func (c *cluster) applySample(ctx context.Context) error {
	text, err := examples.QuickstartFleet()
	if err != nil {
		return err
	}
	text = bytes.ReplaceAll(text, []byte(strconv.Itoa(listenerPort)), []byte(strconv.Itoa(c.port(listenerPort))))
	c.say("applying the sample fleet %q ...", fleet)
	documents, err := c.siteDocuments(ctx)
	if err != nil {
		return err
	}
	if err := c.ecpctlWith(ctx, string(text)+documents, "apply", "-f", "-", "--fleet", fleet, "-m", "quickstart"); err != nil {
		return fmt.Errorf("dev: cannot apply the sample fleet: %w", err)
	}
	return nil
}

// change is the file with a change to the sample fleet, which the tour applies.
func (c *cluster) change() string { return filepath.Join(c.Dir, "canary.yaml") }

// writeChange writes the change that the tour applies.
func (c *cluster) writeChange(context.Context) error {
	change, err := examples.Canary()
	if err == nil {
		err = os.WriteFile(c.change(), change, 0o600)
	}
	if err != nil {
		return fmt.Errorf("dev: cannot write the sample configuration change: %w", err)
	}
	return nil
}
