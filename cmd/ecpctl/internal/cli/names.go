package cli

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
)

// Some nouns take a name without a verb, as in "ecpctl proxies edge-1". They did so before they had
// verbs, so "ecpctl proxies list" must still show a proxy that is named "list". Only a lone word is
// ambiguous, and neither of its meanings writes anything.

// reservedWords is the annotation of such a noun. It lists the subcommands that have always had
// precedence over names.
const reservedWords = "reserved-words"

// takesFilters is the annotation of a verb that accepts flags in place of its argument.
const takesFilters = "takes-filters"

// TakesFilters declares that a verb accepts flags in place of its argument. With one of its flags, the
// verb is complete, and so is not looked up as a name.
func TakesFilters(verb *cobra.Command) {
	annotate(verb, takesFilters, "true")
}

// AddVerbs adds list, get and other verbs to a complete command "NOUN [NAME]". Unlike the subcommands
// that it already has, these hide no object of the same name. The examples of list and get are
// taken from those of the noun.
func (env *Env) AddVerbs(noun *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	var reserved []string
	for _, cmd := range noun.Commands() {
		reserved = append(reserved, cmd.Name())
	}
	annotate(noun, reservedWords, strings.Join(reserved, " "))

	last := strings.LastIndex(noun.Use, " ")
	flags, name := noun.Use[len(noun.Name()):last], strings.Trim(noun.Use[last:], " []")
	list := derive(noun, "list"+flags, "List "+noun.Name())
	list.Args, list.ValidArgsFunction = NoArguments, nil
	get := derive(noun, "get"+flags+" "+name, "Show one "+singular(noun.Name()))
	get.Args = cobra.ExactArgs(1)
	show := noun.RunE
	get.RunE = func(cmd *cobra.Command, args []string) error {
		env.MustExist = true
		return show(cmd, args)
	}
	for _, cmd := range []*cobra.Command{list, get} {
		cmd.Example = strings.Join(slices.DeleteFunc(strings.Split(noun.Example, "\n"), func(line string) bool {
			return !strings.Contains(line, noun.Name()+" "+cmd.Name())
		}), "\n")
		if Verb(noun, cmd.Name()) == nil {
			noun.AddCommand(cmd)
		}
	}
	noun.AddCommand(verbs...)
	return noun
}

// preferName makes a command line that ends in an ambiguous word look for an object of that name first.
func (env *Env) preferName(root *cobra.Command, args []string) {
	cmd, _, _ := root.Find(args) // executing the command line reports the error
	if !cmd.HasParent() {
		return
	}
	noun, verb := cmd.Parent(), cmd
	if noun == Verb(root, "get") { // "get fleets list"
		noun = Verb(root, cmd.Name())
		verb = Verb(noun, "list")
	}
	reserved, takesName := noun.Annotations[reservedWords]
	words, flags := wordsAndFlags(noun, args)
	isOwnFlag := func(name string) bool { return verb.LocalNonPersistentFlags().Lookup(name) != nil }
	switch {
	case !takesName:
	case cmd != verb:
		if len(words) == 3 && words[2] == "list" {
			cmd.RunE = env.nameOrVerb(cmd.RunE, nil)
		}
	case verb.Annotations[takesFilters] != "" && slices.ContainsFunc(flags, isOwnFlag):
	case len(words) == 2 && !slices.Contains(strings.Fields(reserved), words[1]):
		usage := verb.ValidateArgs(nil)
		if usage != nil {
			usage = Misuse("%w\nUsage: %s", usage, verb.UseLine())
		}
		noun.RunE = env.nameOrVerb(noun.RunE, usage)
		noun.RemoveCommand(verb)
	}
}

// wordsAndFlags returns the words of a command line and the names of its flags, or nothing if it has "--"
// or a flag that cmd lacks. It sets no flag.
func wordsAndFlags(cmd *cobra.Command, args []string) (words, given []string) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.AddFlagSet(cmd.Flags())
	flags.AddFlagSet(cmd.InheritedFlags())
	err := flags.ParseAll(args, func(f *pflag.Flag, _ string) error {
		given = append(given, f.Name)
		return nil
	})
	if err != nil {
		return nil, nil
	}
	if dash := flags.ArgsLenAtDash(); dash >= 0 && dash < flags.NArg() {
		return nil, nil
	}
	return flags.Args(), given
}

// nameOrVerb shows the object that the argument names. If there is none, the argument is a verb: the
// result is its usage error, or else the list.
func (env *Env) nameOrVerb(show func(*cobra.Command, []string) error, usage error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		env.MustExist = true
		switch err := show(cmd, args); {
		case err == nil:
			env.Note("notice: showing the object named %q; to list all, omit the name", args[0])
			return nil
		case !noSuchObject(err) && usage != nil:
			return lookupError{err, usage}
		case !noSuchObject(err):
			return err
		case usage != nil:
			return usage
		}
		return show(cmd, nil)
	}
}

// lookupError is a failure to look up a word that is probably a verb without its argument. The exit
// code remains that of the failure, because the word may also be a name.
type lookupError struct {
	error

	// usage is the verb's usage error, which is printed after the failure and its advice.
	usage error
}

func (e lookupError) Unwrap() error { return e.error }

// noSuchObject reports whether a name is invalid in its place, or names nothing that the user may see.
func noSuchObject(err error) bool {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return slices.Contains([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound}, e.Status)
	}
	e, ok := errors.AsType[*ExitError](err)
	return ok && e.Code == ExitUsage
}
