package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// groupedFlags is the annotation that has a command's flags as GroupFlags arranged them.
const groupedFlags = "grouped-flags"

// FlagGroup is a section in the help of a command with many flags.
type FlagGroup struct {
	Title string
	// Flags has the names in the order of the help, separated by spaces.
	Flags string
	// Note follows the flags, and may be empty.
	Note string
}

// GroupFlags makes a command's help list its flags in groups, instead of alphabetically. The groups must
// name every flag of the command.
func GroupFlags(cmd *cobra.Command, groups []FlagGroup) {
	var sections []string
	for _, group := range groups {
		flags := pflag.NewFlagSet(group.Title, pflag.ContinueOnError)
		flags.SortFlags = false
		for name := range strings.FieldsSeq(group.Flags) {
			flags.AddFlag(cmd.Flags().Lookup(name))
		}
		section := fmt.Sprintf("%s Flags:\n%s", group.Title, flags.FlagUsages())
		if group.Note != "" {
			section += "\n  " + strings.ReplaceAll(group.Note, "\n", "\n  ") + "\n"
		}
		sections = append(sections, section)
	}
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[groupedFlags] = strings.Join(sections, "\n")
	// A usage template would link all of text/template's reflection, and keep unused methods in the binary.
	cmd.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Printf("Usage:\n  %s\n\nExamples:\n%s\n\n%s\nGlobal Flags:\n%s",
			cmd.UseLine(), cmd.Example, FlagUsages(cmd), cmd.InheritedFlags().FlagUsages())
		return nil
	})
}

// FlagUsages returns a command's own flags as its help shows them.
func FlagUsages(cmd *cobra.Command) string {
	if grouped, ok := cmd.Annotations[groupedFlags]; ok {
		return grouped
	}
	return cmd.NonInheritedFlags().FlagUsages()
}
