package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// curlyQuotes are the quotation marks that word processors and web pages substitute for a shell's.
const curlyQuotes = "“”„‟‘’‚‛«»"

// isDash includes the minus sign and the soft hyphen, which Unicode does not class as dashes.
func isDash(r rune) bool { return unicode.Is(unicode.Pd, r) || r == '\u2212' || r == '\u00ad' }

// isInvisible reports whether a character may precede a pasted flag unnoticed.
func isInvisible(r rune) bool { return unicode.IsSpace(r) || r == '\u200b' || r == '\ufeff' }

func isCurlyQuote(r rune) bool { return strings.ContainsRune(curlyQuotes, r) }

// StartsWithTypography reports whether a word starts with a dash or a quote that is not ASCII.
func StartsWithTypography(word string) bool {
	first, _ := utf8.DecodeRuneInString(word)
	return first > unicode.MaxASCII && (isDash(first) || isCurlyQuote(first))
}

// word is one word of a command line.
type word struct {
	text string
	// valueOf is the flag whose value the word is. For --flag=value, text has only the value.
	valueOf *pflag.Flag
	// isSeparate means that the value was not attached with "=".
	isSeparate bool
}

// splitLine returns the words before "--", without the flags that are written correctly. Unlike
// pflag, it continues after a mistake.
func splitLine(cmd *cobra.Command, args []string) (words []word) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, value, hasValue := strings.Cut(args[i], "=")
		switch flag := lookupFlag(cmd, name); {
		case flag == nil:
			words = append(words, word{text: args[i]})
		case hasValue:
			words = append(words, word{text: value, valueOf: flag})
		case flag.NoOptDefVal == "" && i+1 < len(args):
			i++
			words = append(words, word{text: args[i], valueOf: flag, isSeparate: true})
		default:
			words = append(words, word{valueOf: flag})
		}
	}
	return words
}

// lookupFlag returns the flag that is spelled exactly as --name or -n, or nil.
func lookupFlag(cmd *cobra.Command, text string) *pflag.Flag {
	if name, isLong := strings.CutPrefix(text, "--"); isLong {
		return cmd.Flag(name)
	}
	if name, isShort := strings.CutPrefix(text, "-"); isShort && len(name) == 1 {
		return cmd.Flags().ShorthandLookup(name)
	}
	return nil
}

// mistypedWord describes the first word of a command line that was not parsed as the user intended,
// or returns "". It never quotes a flag's value, which may be a secret.
func mistypedWord(cmd *cobra.Command, args []string) string {
	for _, w := range splitLine(cmd, args) {
		if w.valueOf == nil {
			if problem := mistypedFlag(cmd, w.text); problem != "" {
				return problem
			}
		}
		first, _ := utf8.DecodeRuneInString(w.text)
		last, _ := utf8.DecodeLastRuneInString(w.text)
		isMessage := w.valueOf != nil && w.valueOf.Name == "message"
		isProse := strings.Contains(w.text, " ") || isMessage && isCurlyQuote(last)
		switch {
		case w.isSeparate && strings.HasPrefix(w.text, "--") && lookupFlag(cmd, w.text) != nil:
			return fmt.Sprintf("--%s needs a value, but the flag %s follows it", w.valueOf.Name, w.text)
		case isCurlyQuote(first) && !isProse:
			return fmt.Sprintf(`the command line has the curly quote %c, which the shell does not treat as a quote; use " or '`, first)
		}
	}
	return ""
}

// mistypedFlag describes a word that is one of cmd's flags except for its dashes, or returns "".
func mistypedFlag(cmd *cobra.Command, text string) string {
	typed, _, _ := strings.Cut(text, "=")
	plain := strings.Map(func(r rune) rune {
		switch {
		case isDash(r):
			return '-'
		case isCurlyQuote(r), isInvisible(r):
			return -1
		}
		return r
	}, typed)
	name := strings.TrimLeft(plain, "-")
	if name == plain || name == "" {
		return ""
	}
	intended := "--" + name
	if len(name) == 1 {
		intended = "-" + name
	}
	switch exists := lookupFlag(cmd, intended) != nil; {
	case strings.ContainsAny(typed, curlyQuotes) && exists:
		return fmt.Sprintf("%s has curly quotes, which the shell does not remove; did you mean %s?", typed, intended)
	case plain != typed && exists:
		return fmt.Sprintf("%q has a typographic dash or space, probably from pasted text; did you mean %s?", typed, intended)
	case plain != typed && StartsWithTypography(typed):
		return fmt.Sprintf(`%q starts with a typographic dash or quote, probably from pasted text; flags start with "--"`, typed)
	case exists:
		return fmt.Sprintf("%s has the wrong number of dashes; did you mean %s?", typed, intended)
	}
	return ""
}

// explainLine looks for a typing mistake in the command line, whose own error would only describe a
// symptom. It replaces a usage error. In any other case it adds a notice, so the exit code stays the same.
func (env *Env) explainLine(cmd *cobra.Command, err error) error {
	exit, _ := errors.AsType[*ExitError](err)
	isUsage := exit != nil && exit.Code == ExitUsage
	problem := mistypedWord(cmd, env.args)
	if problem == "" && isUsage {
		problem = env.surplusListValue(cmd)
	}
	switch {
	case problem == "":
	case isUsage:
		return Misuse("%s", problem)
	case env.started: // otherwise, cobra has printed the help
		env.Note("notice: %s", Clean(problem))
	}
	return err
}

// foreignFlags has advice for the flags that users bring from other tools, if no similar name helps.
// An entry applies to the commands that have the flag in context.
var foreignFlags = []struct{ names, context, advice string }{
	{"cert key tls-cert tls-key certificate", "no-tls", `store the files with "ecpctl secrets put NAME --cert FILE --key FILE", ` +
		"and then pass --secret NAME"},
	{"tls https ssl acme letsencrypt", "no-tls", "HTTPS is the default; --issuer or --secret selects the certificate"},
	{"port p", "no-tls", "the application's port is part of its target, as in 127.0.0.1:3000; " +
		"--http-port and --https-port set the proxies' ports"},
	{"host hostname domain name from to target targets backend upstream", "no-tls", "the hostname and its targets are arguments, " +
		"as in: ecpctl expose shop.example.com 127.0.0.1:3000"},
	{"yes y", "dry-run", "it is not needed, because ecpctl asks no questions without a terminal"},
	{"to", "expect-revision", `to return to a revision, use "ecpctl rollback --to REVISION"`},
}

// adviseOnFlag returns advice on an unknown flag, or "".
func adviseOnFlag(cmd *cobra.Command, name string) string {
	for _, foreign := range foreignFlags {
		if slices.Contains(strings.Fields(foreign.names), name) && cmd.Flag(foreign.context) != nil {
			return foreign.advice
		}
	}
	option, isNegated := strings.CutPrefix(name, "no-")
	if isNegated && cmd.Flag(option) != nil && cmd.Flag("without") != nil {
		return "to remove an option, use --without " + option
	}
	return ""
}

// explainValue replaces the errors of Go's parsers for a flag's value, and describes a missing one.
func explainValue(err error) error {
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		_, usage := pflag.UnquoteUsage(missing.GetFlag())
		return fmt.Errorf("%w\n--%s: %s", err, missing.GetFlag().Name, usage)
	}
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	flag, value := invalid.GetFlag(), invalid.GetValue()
	isNumber := value != "" && strings.Trim(value, "0123456789") == ""
	var expected string
	switch kind := flag.Value.Type(); {
	case kind == "duration" && isNumber:
		expected = fmt.Sprintf("a number with a unit, such as %ss or %[1]sm", value)
	case kind == "bool":
		expected = "true or false"
	case kind == "uint16":
		expected = "a port number between 1 and 65535"
	case strings.Contains(kind, "int") && !isNumber:
		expected = "a whole number"
	default:
		return err
	}
	return fmt.Errorf("invalid argument %q for --%s: it must be %s", value, flag.Name, expected)
}
