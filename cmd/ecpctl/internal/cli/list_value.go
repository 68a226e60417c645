package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
)

// ListValue is an argument that directly follows the value of a flag that takes a list, as in
// "--allow 10.0.0.0/8 192.168.0.0/16". It may have been meant as a second value.
type ListValue struct {
	// Flag is the name of the flag, and First its value.
	Flag, First string
	Argument    string
}

// ListValues returns all such arguments in the command line.
func (env *Env) ListValues(cmd *cobra.Command) (found []ListValue) {
	words := splitLine(cmd, env.args)
	for i := 1; i < len(words); i++ {
		previous, w := words[i-1], words[i]
		if previous.valueOf == nil || w.valueOf != nil || strings.HasPrefix(w.text, "-") {
			continue
		}
		if _, isList := previous.valueOf.Value.(pflag.SliceValue); isList {
			found = append(found, ListValue{Flag: previous.valueOf.Name, First: previous.text, Argument: w.text})
		}
	}
	return found
}

// Advice says how to give the flag both values.
func (v ListValue) Advice() string {
	quote := func(value string) string { return wire.ShellWord(strings.TrimSuffix(value, ",")) }
	flag := "--" + v.Flag
	if v.Flag == "filename" {
		flag = "-f"
	}
	return fmt.Sprintf("to give %[1]s several values, repeat it: %[1]s %[2]s %[1]s %[3]s", flag, quote(v.First), quote(v.Argument))
}

// surplusListValue describes the [ListValue] that has probably caused a usage error, or returns "".
func (env *Env) surplusListValue(cmd *cobra.Command) string {
	args := cmd.Flags().Args()
	for _, v := range env.ListValues(cmd) {
		var isValue bool
		switch {
		case v.Flag == "filename":
			isRepeatable := strings.Contains(cmd.Flag(v.Flag).Usage, "repeatable")
			isValue = isRepeatable && cmd.Name() != "import" && looksLikeFile(v.Argument) // import takes files as arguments too
		case v.Flag == "header" && !strings.Contains(v.First, " "): // the rest of a value without quotes
		case cmd.Flag("no-tls") != nil: // expose tells values from targets itself
		case v.Flag == "fleets": // secrets put counts its arguments itself
			isValue = len(args) > 1
		case strings.Contains(v.First, "="):
			isValue = strings.Contains(v.Argument, "=") && !strings.Contains(v.Argument, "://")
		default:
			isValue = hasSurplusArguments(cmd, args)
		}
		if isValue {
			return fmt.Sprintf("unexpected argument %q; %s", v.Argument, v.Advice())
		}
	}
	return ""
}

func looksLikeFile(name string) bool {
	_, err := os.Stat(name)
	return err == nil || filepath.Ext(name) == ".yaml"
}

// hasSurplusArguments reports whether cmd refuses its arguments, but would accept fewer of them.
func hasSurplusArguments(cmd *cobra.Command, args []string) bool {
	if cmd.ValidateArgs(args) == nil {
		return false
	}
	for n := range args {
		if cmd.ValidateArgs(args[:n]) == nil {
			return true
		}
	}
	return false
}
