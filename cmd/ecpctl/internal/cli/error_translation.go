package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// Patterns for server errors that refer to the REST API. Released servers send these texts, so the
// patterns must keep matching them.
var (
	operationNeeds = regexp.MustCompile(`^([a-z]+)([A-Z][A-Za-z]*) (needs the role .*)$`)
	aParameter     = regexp.MustCompile(`^the query parameter ([a-z_]+) is invalid$`)
	assigned       = regexp.MustCompile(`\b(from_cluster|force|since)=(\S+)`)
	capital        = regexp.MustCompile(`[A-Z]`)
)

// translateError rewrites an API error to name commands and flags instead of operations, parameters and
// paths. It only changes text that the server generates, never user input that the server quotes.
func translateError(cmd *cobra.Command, e *client.Error) *client.Error {
	out := *e
	switch e.Code {
	case wire.CodeForbidden:
		out.Detail = translateDenial(cmd, e.Detail)
	case wire.CodeInvalidParameter:
		if m := aParameter.FindStringSubmatch(e.Detail); m != nil {
			out.Detail = flagOf(cmd, m[1]) + " is invalid"
		}
	case wire.CodeInvalidName:
		out.Detail = strings.Replace(e.Detail, "the path contains an invalid name", "a name is invalid", 1)
	case wire.CodeForeignSnapshot, wire.CodeUnsignedSnapshot, wire.CodeKeyMissing, wire.CodeEventsGone:
		out.Detail = assigned.ReplaceAllStringFunc(e.Detail, func(text string) string {
			name, value, _ := strings.Cut(text, "=")
			if value == "true" {
				return flagOf(cmd, name)
			}
			return flagOf(cmd, name) + " " + value
		})
	case wire.CodeOutcomeUnknown:
		out.Detail = strings.TrimSuffix(e.Detail, "; repeat it with the same Idempotency-Key") // ecpctl has done so
	}
	if detail := describeInput(cmd, e); detail != "" {
		out.Detail = detail
	}
	out.Errors = slices.Clone(e.Errors)
	for i, f := range out.Errors {
		for _, part := range []string{"query.", "path."} {
			if name, ok := strings.CutPrefix(f.Path, part); ok && (e.Code == wire.CodeInvalidParameter || e.Code == wire.CodeInvalidName) {
				out.Errors[i].Path = flagOf(cmd, name)
			}
		}
	}
	return &out
}

// describeInput returns the summary for errors in files or arguments, which the API calls a request
// body. It returns "" for other errors.
func describeInput(cmd *cobra.Command, e *client.Error) string {
	if e.Code == wire.CodeBodyTooLarge && e.Server == "" { // the client has refused it
		return fmt.Sprintf("the input exceeds the limit of %d MiB for one change; nothing was sent", wire.MaxBodyBytes>>20)
	}
	isValidation := slices.Contains([]wire.Code{
		wire.CodeInvalid, wire.CodeInvalidName, wire.CodeInvalidResource, wire.CodeUnknownField, wire.CodeUnknownType,
		wire.CodeDuplicateName, wire.CodeInlineSecret, wire.CodeNotStaged, wire.CodeBodyTooLarge,
	}, e.Code)
	isAboutDocuments := e.Code == wire.CodeInvalidDocument && cmd.Flag("filename") != nil
	// Validation gives each error a code. Refusals that depend on the state have a summary of their own.
	isList := len(e.Errors) > 0 && e.Errors[0].Code != "" && e.Errors[0].Reason == ""
	switch {
	case !isList, !isValidation && !isAboutDocuments:
		return ""
	case len(e.Errors) == 1:
		return "the input has an error"
	}
	return "the input has " + Plural(len(e.Errors), "error")
}

// summarizedError has a summary that replaces the one of its API error.
type summarizedError struct {
	error

	summary string
}

func (e summarizedError) Unwrap() error { return e.error }

// WithSummary replaces the text that precedes the list of errors in an API error.
func WithSummary(err error, summary string) error { return summarizedError{err, summary} }

// translateDenial names the command in a text such as "putEndpoints needs the role operator". If the command does more than
// that, the text says which part of it needs the role.
func translateDenial(cmd *cobra.Command, detail string) string {
	const hint = "; name a fleet with "
	m := operationNeeds.FindStringSubmatch(detail)
	if m == nil {
		return detail
	}
	need, found := strings.CutSuffix(m[3], hint+"?fleet=")
	what := strings.ToLower(strings.TrimSpace(capital.ReplaceAllString(m[2], " $0")))
	words := strings.Fields(what)
	if object := strings.TrimSuffix(words[len(words)-1], "s"); !strings.Contains(cmd.CommandPath()+" "+need, object) {
		if !strings.HasSuffix(what, "s") {
			what = "a " + what
		}
		need += ", to " + m[1] + " " + what
	}
	if found && cmd.Flag("fleet") != nil {
		need += hint + "--fleet"
	}
	return `"` + cmd.CommandPath() + `" ` + need
}

// flagOf returns the flag for a parameter of the API, or its name if the command has no such flag.
func flagOf(cmd *cobra.Command, parameter string) string {
	if name := strings.ReplaceAll(parameter, "_", "-"); cmd.Flag(name) != nil {
		return "--" + name
	}
	return strings.ReplaceAll(parameter, "_", " ")
}

// ExplainRestore adds an explanation to a text that quotes the reason of a rollout that a restore has
// paused. That reason has no code, and is replicated state, so the nodes cannot reword it.
func ExplainRestore(text string) string {
	const reason = "a restore came in between"
	return strings.Replace(text, reason, reason+" (the restored backup was taken before this revision was stable)", 1)
}
