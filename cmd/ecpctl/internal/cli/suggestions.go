package cli

import (
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Advice is a table cell in which ecpctl or a node may suggest a command.
type Advice string

var (
	// mention matches "ecpctl" and the following word, but not a path that ends in it.
	mention = regexp.MustCompile("(?:^|[\\s\"`(])ecpctl ([a-z-]+)")
	// notAStep matches the rest of a mention that is about a command instead of suggesting it.
	notAStep = regexp.MustCompile(`^[a-z -]*( --help| takes no | requires a |" needs )`)
)

// keepContext adds an explicit --context to the commands that text suggests. Otherwise, pasting
// "to roll back: ecpctl ..." would change the cluster of the current context. It works on finished
// text because many suggestions come from nodes, which know nothing about contexts.
func (env *Env) keepContext(text string) string {
	if !env.explicitContext || env.Unresolved != nil || strings.Contains(text, "--context") {
		return env.keepSudo(text)
	}
	flags := "--context " + Clean(wire.ShellWord(env.ContextName))
	if !strings.Contains(text, "--tenant") {
		flags += Clean(env.TenantFlag())
	}
	var out strings.Builder
	done := 0
	for _, m := range mention.FindAllStringSubmatchIndex(text, -1) {
		if start, end := m[2], m[3]; env.connects(text[start:end]) && !notAStep.MatchString(text[end:]) {
			out.WriteString(text[done:start] + flags + " ")
			done = start
		}
	}
	return out.String() + text[done:]
}

// connects reports whether the word after "ecpctl" starts a command line that uses a cluster.
func (env *Env) connects(word string) bool {
	for _, cmd := range env.root.Commands() {
		if cmd.Name() == word {
			return word != "context" && word != "completion" && word != "help"
		}
	}
	return word == "--tenant"
}
