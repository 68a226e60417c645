package main

import (
	"fmt"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedCommands: what starts and stops nodes goes on to work, with the settings that it gives them.
func TestReleasedCommands(t *testing.T) {
	root := &cobra.Command{Use: "envoy-control-plane"}
	root.AddCommand(commands()...)
	facts := released.Commands(root)
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	(&config.Config{}).Register(flags)
	for _, s := range config.Settings {
		facts = append(facts, fmt.Sprintf("envoy-control-plane serve --%s: in the environment %s", s.Flag, s.Env))
	}
	released.Check(t, "../../internal/test/released/interfaces/envoy-control-plane.txt", facts)
}
