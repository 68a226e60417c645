package cli

import (
	"fmt"
	"iter"
	"os"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// WantsTable reports whether the output is for people, not JSON, YAML or CSV.
func (env *Env) WantsTable() bool {
	return env.Output == "table"
}

// Note prints a line on standard error.
func (env *Env) Note(format string, args ...any) {
	_, _ = fmt.Fprintln(env.err, env.keepContext(fmt.Sprintf(format, args...)))
}

// Say prints a line on standard output, but only if the output is a table.
func (env *Env) Say(format string, args ...any) {
	if !env.WantsTable() {
		return
	}
	text := fmt.Sprintf(format, args...)
	if mention.MatchString(format) { // in the arguments, a mention of ecpctl is the user's data
		text = env.keepContext(text)
	}
	_, _ = fmt.Fprintln(env.Out, text)
}

// Show prints a value in the format of --output. writeTable prints the table.
func (env *Env) Show(v any, writeTable func(t *Table)) error {
	switch env.Output {
	case "json":
		e := env.JSONEncoder()
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(v)
	case "csv":
		return env.WriteCSV(v)
	case "yaml":
		raw, err := env.YAML(v)
		if err != nil {
			return fmt.Errorf("write YAML: %w", err)
		}
		_, err = env.Out.Write(raw)
		return err
	}
	t := env.NewTable(env.Out)
	t.keepContext = env.keepContext
	writeTable(t)
	return t.Flush()
}

// ShowResult shows the result of an API call, or returns its error.
func (env *Env) ShowResult(v any, err error, writeTable func(*Table)) error {
	if err != nil {
		return err
	}
	return env.Show(v, writeTable)
}

// AsList wraps items as the API does, for JSON and YAML.
func AsList[T any](items []T) wire.List[T] {
	if items == nil {
		items = []T{}
	}
	return wire.List[T]{Items: items}
}

// Warn prints warnings on standard error.
func (env *Env) Warn(warnings []wire.FieldError) {
	for _, w := range warnings {
		env.Note("warning: %s", Clean(manifest.Describe(w)))
	}
}

// Advise prints notices on standard error. Each is printed once, although both a preview and the
// write return it.
func (env *Env) Advise(notices []wire.FieldError) {
	for _, n := range notices {
		if n.IsFinding() {
			env.sayFinding("notice: ", n)
		} else if text := manifest.Describe(n); !env.advised[text] {
			if env.advised == nil {
				env.advised = map[string]bool{}
			}
			env.advised[text] = true
			env.Note("notice: %s", Clean(text))
		}
	}
}

// SayFindings prints the findings among the items of a refusal on standard error. Those that only
// their mark identifies never refuse a write, so they remain notices.
func (env *Env) SayFindings(items []wire.FieldError) {
	for _, item := range items {
		switch mayBeReason := (wire.FieldError{Code: item.Code}).IsFinding(); {
		case mayBeReason:
			env.sayFinding("", item)
		case item.Finding:
			env.sayFinding("notice: ", item)
		}
	}
}

// sayFinding prints each finding once, although every attempt at a write returns it.
func (env *Env) sayFinding(prefix string, finding wire.FieldError) {
	if env.found[finding.Detail] {
		return
	}
	if env.found == nil {
		env.found = map[string]bool{}
	}
	env.found[finding.Detail] = true
	env.Note("%s%s", prefix, Clean(finding.Detail))
}

// NoticeCount returns the number of different notices that have been printed, without findings.
func (env *Env) NoticeCount() int { return len(env.advised) }

// ShowDeleted prints that something was deleted, unless the call has failed.
func (env *Env) ShowDeleted(what string, d *wire.Deleted, err error) error {
	return env.ShowResult(d, err, func(t *Table) { t.Line("%s deleted", Clean(what)) })
}

// UsesColour reports whether standard output is a terminal with colours.
func (env *Env) UsesColour() bool {
	return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && ansiTerminal(env.Out) != nil
}

// ansiTerminal is like terminal, but returns nil for a console that would print escape sequences as text.
func ansiTerminal(stream any) *os.File {
	if f := terminal(stream); f != nil && enableEscapes(f) {
		return f
	}
	return nil
}

// ShowOne prints one item; as a table it has one row.
func ShowOne[T any](env *Env, item *T, err error, rows func(*Table, ...T)) error {
	return env.ShowResult(item, err, func(t *Table) { rows(t, *item) })
}

// ShowAll prints a list.
func ShowAll[T any](env *Env, items []T, err error, rows func(*Table, ...T)) error {
	return env.ShowResult(AsList(items), err, func(t *Table) { rows(t, items...) })
}

// ShowWritten prints as JSON or YAML what was written, also before an error.
func ShowWritten[T any](env *Env, written []T, err error) error {
	if !env.WantsTable() && len(written) > 0 {
		if failed := env.Show(AsList(written), nil); failed != nil {
			return failed
		}
	}
	return err
}

// CollectUpTo reads at most limit items; 0: all.
func CollectUpTo[T any](items iter.Seq2[T, error], limit int) ([]T, error) {
	var all []T
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
		if len(all) == limit {
			break
		}
	}
	return all, nil
}

// Progress shows a line on a terminal, in place of the one before.
func (env *Env) Progress(line string) {
	if f := ansiTerminal(env.err); f != nil {
		_, _ = fmt.Fprintf(f, "\r\x1b[K%s", line)
	}
}

// ShowNamed prints a list or, if args has a name, only that item. It is for objects that the API
// can only list.
func ShowNamed[T any](env *Env, what string, args []string, items []T, err error, name func(T) string, rows func(*Table, ...T)) error {
	if err != nil || len(args) == 0 {
		return ShowAll(env, items, err, rows)
	}
	for _, item := range items {
		if name(item) == args[0] {
			return ShowOne(env, &item, nil, rows)
		}
	}
	return fmt.Errorf("there is no %s with that name", what) // the argument may be a secret, such as a token
}
