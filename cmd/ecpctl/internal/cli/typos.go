package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// maxSuggestions is the number of commands above which a guess no longer helps.
const maxSuggestions = 4

// readVerbs are the verbs with which other tools display objects.
var readVerbs = []string{"get", "list", "ls", "show", "describe"}

// similarVerbs are the groups of verbs that users mistake for each other. They are only suggested,
// because a guess must not write anything.
var similarVerbs = [][]string{
	{"delete", "remove", "rm", "revoke"}, {"create", "put", "set", "add", "update", "edit", "apply"}, {"get", "show"},
}

// similarFlags maps the flags of other tools to ours.
var similarFlags = map[string][]string{
	"w": {"watch", "follow", "wait"}, "watch": {"follow", "wait"}, "wait": {"watch"}, "f": {"watch"}, "follow": {"watch"},
	"n": {"fleet", "tenant"}, "namespace": {"fleet", "tenant"}, "json": {"output"}, "tail": {"limit"},
	"yaml": {"output"}, "format": {"output"}, "lines": {"limit"}, "gzip": {"compress"}, "insecure": {"backend-insecure"},
	"user": {"basic-auth-user"}, "password": {"basic-auth-user"}, "whitelist": {"allow"}, "allowlist": {"allow"},
	"remove": {"delete"}, "rm": {"delete"}, "revision": {"to"}, "version": {"to"},
}

// foreignCommands has advice for the commands of other tools that have no similar name here.
var foreignCommands = map[string]string{
	"init":     `to set up a node, use "envoy-control-plane init"`,
	"serve":    `to run a node, use "envoy-control-plane serve"`,
	"join":     `to add a proxy, use "ecp-agent join"; to add a node, use "envoy-control-plane join"`,
	"reload":   `changes reach the proxies without a reload; "ecpctl rollout status" shows their progress`,
	"unexpose": `did you mean "ecpctl sites delete"?`,
	"validate": `to check files, use "ecpctl apply --dry-run", or "envoy-control-plane validate" without a cluster`,
}

// unknownCommand returns the error for arguments that do not start with a subcommand of parent, or
// nil if it has nothing to suggest.
func unknownCommand(parent *cobra.Command, args []string) error {
	if advice, ok := foreignCommands[args[0]]; ok && !parent.HasParent() {
		return Misuse("unknown command %q for %q; %s", args[0], parent.CommandPath(), advice)
	}
	isVerbFirst := parent.Parent() == parent.Root() && Verb(parent, "site") != nil
	if isVerbFirst && strings.Contains(args[0], ".") {
		return Misuse(`%q needs the kind of object first; did you mean "%[1]s site %s"?`, parent.CommandPath(), args[0])
	}
	var lines []string
	for _, cmd := range similarCommands(parent, args) {
		lines = append(lines, `"`+cmd.CommandPath()+`"`)
	}
	if len(lines) == 0 || len(lines) > maxSuggestions {
		return nil
	}
	return Misuse("unknown command %q for %q; did you mean %s?", args[0], parent.CommandPath(), strings.Join(lines, " or "))
}

// similarCommands returns the commands that the user may have meant.
func similarCommands(parent *cobra.Command, args []string) []*cobra.Command {
	root := parent.Root()
	words := append(strings.Fields(parent.CommandPath())[1:], args...)
	word := strings.ToLower(args[0])
	found := slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool {
		return c.Hidden || !isCalled(c, word) && !Resembles(word, c.Name())
	})
	// "drain agent x", "show proxies": the noun comes first.
	if len(words) > 1 {
		cmd := nounFirst(root, words[0], words[1], len(words) > 2)
		if cmd != nil && cmd != parent && !slices.ContainsFunc(found, func(c *cobra.Command) bool {
			return c == cmd || Verb(root, c.Name()) == cmd.Parent() // "get resources" covers "resources list"
		}) {
			found = append(found, cmd)
		}
	}
	if len(found) > 0 {
		return found
	}
	// "drain", "secrets renew": the command is in another group.
	for _, group := range root.Commands() {
		if cmd := subcommand(group, word); cmd != nil {
			found = append(found, cmd)
		}
	}
	if parent != root && len(found) > 1 { // "archive get": a common verb says nothing about the group
		return nil
	}
	return found
}

// nounFirst returns the command that applies a verb to a noun, or nil. named says whether the name
// of an object follows.
func nounFirst(root *cobra.Command, verb, noun string, named bool) *cobra.Command {
	group := subcommand(root, strings.ToLower(noun))
	if group == nil {
		return nil
	}
	if !slices.Contains(readVerbs, verb) {
		return subcommand(group, verb)
	}
	verbs := []string{"get", "list", "status"}
	if !named {
		verbs = verbs[1:]
	}
	for _, verb := range verbs {
		if cmd := subcommand(group, verb); cmd != nil {
			return cmd
		}
	}
	return group
}

func subcommand(parent *cobra.Command, word string) *cobra.Command {
	for _, cmd := range parent.Commands() {
		if isCalled(cmd, word) {
			return cmd
		}
	}
	return nil
}

// isCalled reports whether word is the singular or plural of a command's name or of a synonym.
func isCalled(cmd *cobra.Command, word string) bool {
	names := slices.Concat([]string{cmd.Name()}, cmd.Aliases, cmd.SuggestFor)
	for _, verbs := range similarVerbs {
		if slices.Contains(verbs, cmd.Name()) && cmd.Parent() != cmd.Root() {
			names = append(names, verbs...)
		}
	}
	return slices.ContainsFunc(names, func(name string) bool { return singular(name) == singular(word) })
}

// Resembles reports whether typed abbreviates name, or has one letter added, missing, replaced or
// transposed. Cobra's own rule, two edits, makes most short commands resemble each other.
func Resembles(typed, name string) bool {
	if len(typed) >= 3 && strings.HasPrefix(name, typed) {
		return true
	}
	a, b := typed, name
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && b == a[1:]+a[:1]
}

// suggestFlag adds the similar flags to an error about an unknown one.
func suggestFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return explainValue(err)
	}
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 { // the flag may belong to a misspelt subcommand
		if err := unknownCommand(cmd, args); err != nil {
			return err
		}
	}
	name := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); len(letters) > 2 { // a long flag with one dash
		name, _, _ = strings.Cut(letters, "=")
	}
	if len(name) > 1 {
		name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	}
	if advice := adviseOnFlag(cmd, name); advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	var similar []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && (slices.Contains(similarFlags[name], f.Name) || len(name) > 1 && Resembles(name, f.Name)) {
			similar = append(similar, "--"+f.Name)
		}
	})
	if len(similar) == 0 {
		return err
	}
	return fmt.Errorf("%w; did you mean %s?", err, strings.Join(similar, " or "))
}
