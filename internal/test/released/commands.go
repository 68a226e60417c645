package released

import (
	"fmt"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Commands returns the facts of a program: its commands with their aliases, arguments and flags.
func Commands(root *cobra.Command) []string {
	facts := flagFacts(root.Name(), root.PersistentFlags())
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		name := c.CommandPath()
		for _, alias := range c.Aliases {
			facts = append(facts, fmt.Sprintf("%s: is also called %s", name, alias))
		}
		facts = append(facts, name+": is a command")
		takes := func(n int) bool { return c.Args != nil && c.Args(c, make([]string, n)) == nil }
		for n := range 4 {
			if takes(n) && (!c.HasSubCommands() || !takes(3)) { // else it only names its own commands
				facts = append(facts, fmt.Sprintf("%s: takes %d arguments", name, n))
			}
		}
		if c != root {
			facts = append(facts, flagFacts(name, c.NonInheritedFlags())...)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
	return facts
}

// variable is an environment variable of ecpctl in the help of a flag.
var variable = regexp.MustCompile(`\b(ECP|JWT)_[A-Z_]+\b`)

func flagFacts(command string, flags *pflag.FlagSet) []string {
	var facts []string
	flags.VisitAll(func(f *pflag.Flag) {
		name := command + " --" + f.Name
		facts = append(facts,
			fmt.Sprintf("%s: takes %s", name, f.Value.Type()),
			fmt.Sprintf("%s: default %q", name, f.DefValue))
		if f.Shorthand != "" {
			facts = append(facts, fmt.Sprintf("%s: short -%s", name, f.Shorthand))
		}
		if f.NoOptDefVal != "" && f.Value.Type() != "bool" {
			facts = append(facts, fmt.Sprintf("%s: without a value %q", name, f.NoOptDefVal))
		}
		for _, v := range variable.FindAllString(f.Usage, -1) {
			facts = append(facts, fmt.Sprintf("%s: in the environment %s", name, v))
		}
		if len(f.Annotations[cobra.BashCompOneRequiredFlag]) > 0 {
			facts = append(facts, fmt.Sprintf("%s: needs --%s", command, f.Name))
		}
	})
	return facts
}
