package cli

import (
	"context"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
)

// completionTimeout is how long a completion waits for the cluster, unless --timeout is given.
const completionTimeout = 1500 * time.Millisecond

// PartialLine is a command line that is being completed.
type PartialLine struct {
	cmd *cobra.Command
	// Args are the finished positional arguments, and prefix is the start of the next value.
	Args   []string
	prefix string
	// contextFleet is set for a Lookup.
	contextFleet string
}

// Flag returns the value of a flag, or "" if the command has no such flag.
func (l PartialLine) Flag(name string) string {
	if f := l.cmd.Flag(name); f != nil {
		return f.Value.String()
	}
	return ""
}

// Completer returns the possible values, each optionally followed by a tab and a description.
type Completer func(PartialLine) []string

// AllArgs makes CompleteArgs complete any number of arguments.
const AllArgs = math.MaxInt

// CompleteArgs returns a ValidArgsFunction for the first n arguments. It never repeats a value.
func CompleteArgs(n int, complete Completer) cobra.CompletionFunc {
	return offer(func(l PartialLine) []string {
		if len(l.Args) >= n {
			return nil
		}
		return slices.DeleteFunc(complete(l), func(v string) bool { return slices.Contains(l.Args, valueName(v)) })
	}, false)
}

// CompleteFiles is the ValidArgsFunction for arguments that are paths.
func CompleteFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// CompleteFlag sets the completion of a flag that cmd has already defined. complete may be nil.
func CompleteFlag(cmd *cobra.Command, name string, complete Completer) {
	// This fails only for a flag that already has a completion.
	_ = cmd.RegisterFlagCompletionFunc(name, flagCompletion(cmd.Flag(name), complete))
}

// prepareCompletion sets up a completion request. It completes the flags that their commands have not.
func (env *Env) prepareCompletion(root *cobra.Command) {
	env.err = io.Discard // anything else would garble the user's command line
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	shared := env.sharedFlagCompleters()
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { CompleteFlag(cmd, f.Name, shared[f.Name]) })
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)
}

// flagCompletion uses complete if there is one. Otherwise, the placeholder in the flag's help says
// whether the value is a path.
func flagCompletion(f *pflag.Flag, complete Completer) cobra.CompletionFunc {
	switch placeholder, _ := pflag.UnquoteUsage(f); {
	case complete != nil:
		return offer(complete, f.Value.Type() == "stringSlice")
	case placeholder == "FILE":
		return CompleteFiles
	case placeholder == "DIRECTORY":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	default:
		return cobra.NoFileCompletions
	}
}

// offer returns the values that match what the user has typed. If commas is true, it completes the
// last element of a comma-separated list.
func offer(complete Completer, commas bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		head := ""
		if commas {
			i := strings.LastIndex(prefix, ",") + 1
			head, prefix = prefix[:i], prefix[i:]
		}
		seen := map[string]bool{"": true}
		for name := range strings.SplitSeq(head, ",") {
			seen[name] = true
		}
		var matches []string
		for _, value := range complete(PartialLine{cmd: cmd, Args: args, prefix: prefix}) {
			if name := valueName(value); strings.HasPrefix(name, prefix) && !seen[name] {
				seen[name] = true
				matches = append(matches, head+value)
			}
		}
		return safeForShells(matches), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}

func valueName(value string) string {
	name, _, _ := strings.Cut(value, "\t")
	return name
}

// Candidate returns a value for a completer, or "" if name cannot be passed through the completion
// scripts and back to ecpctl as an argument.
func Candidate(name, description string) string {
	if name != strings.TrimSpace(Clean(name)) || strings.HasPrefix(name, "-") || strings.HasPrefix(name, "_activeHelp_") {
		return ""
	}
	if description == "" {
		return name
	}
	return name + "\t" + Clean(description)
}

var shellSpecial = regexp.MustCompile(`[^\pL\pN\pM._@:/=+,-]`)

// safeForShells returns values, or nothing if their common prefix has a character that is special
// to the shell. Bash quotes a single match, but inserts the common prefix of several matches
// unquoted, and the next Tab evaluates it. Proxies choose their own IDs, so a name such as
// "$(command)1" must not run anything.
func safeForShells(values []string) []string {
	if len(values) < 2 {
		return values
	}
	first := strings.ToLower(valueName(values[0])) // bash may be set to ignore case
	special := shellSpecial.FindStringIndex(first)
	if special == nil || slices.ContainsFunc(values, func(v string) bool {
		return !strings.HasPrefix(strings.ToLower(v), first[:special[1]])
	}) {
		return values
	}
	return nil
}

// Lookup reads the possible values from a cluster.
type Lookup func(context.Context, *client.Client, PartialLine) ([]string, error)

// Remote returns a completer that asks all servers at once, so that one unreachable node does not
// use up the time. It returns nothing after any kind of failure.
func (env *Env) Remote(find Lookup) Completer {
	return func(line PartialLine) []string {
		env.resolveConnection(line.cmd)
		line.contextFleet = env.contextFleet
		limit := completionTimeout
		if line.cmd.Flags().Changed("timeout") {
			limit = env.timeout
		}
		ctx, cancel := context.WithTimeout(line.cmd.Context(), limit)
		defer cancel()
		env.timeout = time.Nanosecond // no retries
		o, err := env.authenticatedOptions(ctx)
		if err != nil {
			return nil
		}
		var (
			wg     sync.WaitGroup
			first  sync.Once
			values []string
		)
		for _, server := range o.Servers {
			o.Servers = []string{server}
			c, err := client.New(o)
			if err != nil {
				continue
			}
			wg.Go(func() {
				defer c.Close()
				if found, err := find(ctx, c, line); err == nil {
					first.Do(func() { values = found })
					cancel()
				}
			})
		}
		wg.Wait()
		return values
	}
}
