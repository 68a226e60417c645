package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// IsGroup is the annotation of a command that only groups others.
const IsGroup = "is-group"

// annotate sets one annotation of a command, and keeps the others.
func annotate(cmd *cobra.Command, name, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[name] = value
}

// Group makes cmd a command that only groups others.
func Group(cmd *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	annotate(cmd, IsGroup, "true")
	cmd.AddCommand(commands...)
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the command that is missing
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var names []string
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() {
				names = append(names, c.Name())
			}
		}
		mistake := ""
		if len(args) > 0 {
			if err := unknownCommand(cmd, args); err != nil {
				return err
			}
			mistake = fmt.Sprintf("unknown command %q: ", args[0])
		}
		return Misuse("%s%s requires a subcommand: %s", mistake, cmd.CommandPath(), strings.Join(names, ", "))
	}
	return cmd
}

// NoArguments refuses arguments.
func NoArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return surplusArgument(cmd, args, 0)
}

// explainArguments replaces cobra's errors about the number of arguments, for cmd and all below it.
func explainArguments(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		explainArguments(sub)
	}
	check := cmd.Args
	if check == nil {
		return
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if _, explained := errors.AsType[*ExitError](err); err == nil || explained {
			return err
		}
		if len(args) == 1 && cmd.ValidArgs != nil { // the error is about the value
			return err
		}
		for n := len(args) - 1; n >= 0; n-- {
			if check(cmd, args[:n]) == nil {
				return surplusArgument(cmd, args, n)
			}
		}
		return Misuse("too few arguments for %s", cmd.CommandPath())
	}
}

// surplusArgument returns the error for a command that accepts only the first n of its arguments.
func surplusArgument(cmd *cobra.Command, args []string, n int) error {
	if err := MisplacedWait(cmd, args[n:]); err != nil {
		return err
	}
	if cmd.Flags().Changed("wait") && slices.Contains(optionalValues(cmd, "wait"), args[n]) {
		return Misuse("unexpected argument %q; use --wait=%[1]s", args[n])
	}
	if cmd.HasSubCommands() {
		if err := unknownCommand(cmd, args); err != nil {
			return err
		}
	}
	if n > 0 {
		return Misuse("%s takes at most %s; got %q", cmd.CommandPath(), Plural(n, "argument"), strings.Join(args, " "))
	}
	hint := ""
	isNumber := func(arg string) bool { return arg != "" && arg[0] >= '0' && arg[0] <= '9' }
	if i := slices.IndexFunc(args, isNumber); i >= 0 && cmd.Flag("to") != nil && !cmd.Flags().Changed("to") {
		hint = "; did you mean --to " + args[i] + "?"
	}
	for _, name := range []string{"filename", "fleet"} { // other tools take these without a flag
		if hint == "" && cmd.Flag(name) != nil && !cmd.Flags().Changed(name) {
			hint = "; did you mean --" + name + "?"
		}
	}
	return Misuse("%s takes no arguments; got %q%s", cmd.CommandPath(), args[0], hint)
}

// MisplacedWait returns an error if one of args is the value in "--wait 30s", which needs "=".
func MisplacedWait(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		if d, _ := ParseDuration(arg); d > 0 && cmd.Flags().Changed("wait") {
			return Misuse("unexpected argument %q; use --wait=%[1]s", arg)
		}
	}
	return nil
}
