package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The grammar is "ecpctl NOUN VERB [NAME]". A noun is a top-level command with the subcommand list.
// Nouns declare their own verbs, and the functions here derive the other spellings from those.

// SameAs is the annotation of a command that is only another spelling. Its value is the original.
const SameAs = "same-as"

// derive returns a command that shares the flags and the code of cmd, and so does the same.
func derive(cmd *cobra.Command, use, short string) *cobra.Command {
	out := &cobra.Command{
		Use: use, Short: short, Long: cmd.Long, Example: cmd.Example,
		Args: cmd.Args, ValidArgsFunction: cmd.ValidArgsFunction, RunE: cmd.RunE,
	}
	out.Flags().AddFlagSet(cmd.Flags())
	inheritCSV(out, cmd)
	return out
}

// Synonym returns another spelling of a top-level command, to be added to a noun.
func Synonym(cmd *cobra.Command, use string) *cobra.Command {
	out := derive(cmd, use, cmd.Short)
	annotate(out, SameAs, "ecpctl "+cmd.Name())
	return out
}

// WithList adds the subcommand list to a command that lists without one. Call it last.
func WithList(cmd *cobra.Command) *cobra.Command {
	cmd.AddCommand(Synonym(cmd, "list"))
	return cmd
}

// GetOne returns the subcommand get for a subcommand list whose RunE also accepts a name.
func GetOne(list *cobra.Command, short, example string, names Completer) *cobra.Command {
	get := derive(list, "get NAME", short)
	get.Example = "  " + example
	get.Args, get.ValidArgsFunction = cobra.ExactArgs(1), CompleteArgs(1, names)
	return get
}

// CompleteGrammar adds the derived spellings and usage errors to a finished tree of commands.
func CompleteGrammar(root *cobra.Command) {
	for _, noun := range root.Commands() {
		list := Verb(noun, "list")
		if list == nil {
			continue
		}
		list.Aliases = append(list.Aliases, "ls")
		if get := Verb(noun, "get"); get != nil {
			get.Aliases = append(get.Aliases, "describe", "view")
			if get.ValidateArgs(nil) != nil { // it takes a name, and so shows one row of the list
				inheritCSV(get, list)
			}
		}
		addVerbFirst(root, noun)
	}
	explainArguments(root)
}

// Verb returns the subcommand that has exactly this name or alias, or nil.
func Verb(parent *cobra.Command, word string) *cobra.Command {
	for _, cmd := range parent.Commands() {
		if cmd.Name() == word || cmd.HasAlias(word) {
			return cmd
		}
	}
	return nil
}

// addVerbFirst adds a noun to "ecpctl get", "create" and "delete". It uses only the noun's plural and
// the matching singular, so "delete cluster", which could mean an Envoy cluster, removes no node.
func addVerbFirst(root, noun *cobra.Command) {
	names := append([]string{noun.Name()}, noun.Aliases...)
	i := slices.IndexFunc(names, func(name string) bool { return name != singular(name) })
	if i < 0 {
		return
	}
	add := func(verb string, cmd *cobra.Command, name, alias string) *cobra.Command {
		out := derive(cmd, name+strings.TrimPrefix(cmd.Use, cmd.Name()), cmd.Short)
		out.Aliases, out.SuggestFor = []string{alias}, noun.SuggestFor
		annotate(out, SameAs, cmd.CommandPath())
		Verb(root, verb).AddCommand(out)
		return out
	}
	many, one := names[i], singular(names[i])
	for _, verb := range []string{"create", "delete"} {
		if cmd := Verb(noun, verb); cmd != nil {
			add(verb, cmd, one, many)
		}
	}
	list, get := Verb(noun, "list"), Verb(noun, "get")
	both := add("get", list, many, one)
	if get == nil || get.ValidateArgs(nil) == nil { // it takes no name
		return
	}
	both.Use += " [NAME]"
	both.Args, both.ValidArgsFunction = cobra.MaximumNArgs(1), get.ValidArgsFunction
	both.Flags().AddFlagSet(get.Flags())
	both.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return list.RunE(cmd, args)
		}
		var err error
		list.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Changed && get.Flag(f.Name) == nil {
				err = Misuse("specify either a name or --%s, not both", f.Name)
			}
		})
		if err != nil {
			return err
		}
		return get.RunE(cmd, args)
	}
}

func singular(noun string) string {
	if stem, ok := strings.CutSuffix(noun, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(noun, "s")
}
