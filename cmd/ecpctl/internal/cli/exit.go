package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// Exit codes.
const (
	ExitDone        = 0
	ExitFailed      = 1 // refused, or failed
	ExitUsage       = 2
	ExitWait        = 3 // --wait ran out, or the rollout has paused
	ExitProblems    = 3 // status has found a problem
	ExitUnconfirmed = 3 // backup has saved a state that no quorum has confirmed
	ExitRejected    = 4 // a proxy rejects the configuration, or a new backend stays down
	ExitDiffers     = 5 // diff --exit-code has found a difference
)

// ExitError is an error with an exit code. If Err is nil, nothing is printed.
type ExitError struct {
	Code int
	Err  error
	// RolledBackTo is the revision before the awaited one, if that has failed and was rolled back.
	RolledBackTo uint64
	// BrokeSite means that the site check made that rollback.
	BrokeSite bool
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }

// UnwrittenError is the rejection of a write that has several parts, none of which was written.
type UnwrittenError struct{ error }

func (e UnwrittenError) Unwrap() error { return e.error }

// Unwritten marks err as an UnwrittenError if a node has definitely rejected the request.
func Unwritten(err error) error {
	if client.CodeOf(err) == "" || errors.Is(err, client.ErrOutcomeUnknown) {
		return err
	}
	return UnwrittenError{err}
}

// hintedError has advice that is printed after the error, in place of the advice for its code.
type hintedError struct {
	error

	hint string
}

func (e hintedError) Unwrap() error { return e.error }

// WithHint adds advice to an error, unless the advice is empty.
func WithHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return hintedError{err, hint}
}

// Refusal is an error that ecpctl has found before writing anything. hint says what to do.
func Refusal(problem, hint string) error {
	return WithHint(UnwrittenError{errors.New(problem)}, hint)
}

// Misuse returns a usage error, which has exit code 2.
func Misuse(format string, args ...any) error {
	return &ExitError{Code: ExitUsage, Err: fmt.Errorf(format, args...)}
}

// report prints the error of a command, if there is one, and returns the exit code.
func (env *Env) report(cmd *cobra.Command, err error) int {
	if err == nil {
		return ExitDone
	}
	code := ExitFailed
	if client.CodeOf(err) == wire.CodeRejectedBefore {
		code = ExitRejected
	}
	if e, ok := errors.AsType[*ExitError](err); ok {
		code = e.Code
		if e.Err == nil {
			return code
		}
	}
	if _, ok := errors.AsType[*url.Error](err); ok || client.CodeOf(err) == wire.CodeUnauthenticated {
		env.AnnounceContext()
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		*e = *translateError(cmd, e)
		if summarized, ok := errors.AsType[summarizedError](err); ok {
			e.Detail = summarized.summary
		}
	}
	for i, line := range strings.Split(ExplainRestore(ErrorSummary(err)), "\n") {
		if i == 0 {
			env.Note("ecpctl: %s", Clean(line))
		} else {
			env.Note("  %s", strings.TrimSpace(Clean(line)))
		}
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		for _, f := range e.Errors {
			env.Note("  %s", Clean(manifest.Describe(f)))
		}
		if cmd.Flag("skip-kind") != nil && strings.Contains(e.Error(), "Gateways in one fleet") {
			env.Note("To apply only one of the Gateways in the input, use --gateway NAMESPACE/NAME.")
		}
		if e.Status >= 500 && e.RequestID != "" {
			env.Note("  request id: %s", Clean(e.RequestID))
		}
	}
	if _, ok := errors.AsType[UnwrittenError](err); ok {
		env.Note("Nothing was written.")
	}
	if _, hinted := errors.AsType[hintedError](err); code == ExitUsage {
		if env.contextFleet != "" && errors.Is(err, ErrNoFleet) {
			env.Note("The context's fleet applies only to commands that read from the cluster.")
		}
		if !cmd.HasSubCommands() {
			_, _ = fmt.Fprintln(env.err, "Usage:", cmd.UseLine()) // Note would treat it as a suggestion
		}
		env.Note(`Run "%s --help" for usage and examples.`, cmd.CommandPath())
	} else if env.ContextName != "" && isDial(err) && !errors.Is(err, client.ErrOutcomeUnknown) && !hinted {
		env.Note(`Check the context's servers, or select another context; see "ecpctl context list".`)
	} else if hint := HintFor(err); hint != "" {
		env.Note("%s", hint)
	}
	if e, ok := errors.AsType[lookupError](err); ok {
		_, _ = fmt.Fprintln(env.err, "Also:", e.usage) // Note would treat it as a suggestion
	}
	return code
}

// ErrorSummary returns the text of an error, one line for each of several errors. The
// field errors of an answer are not in it: report prints them separately.
func ErrorSummary(err error) string {
	e, isAnswer := errors.AsType[*client.Error](err)
	switch {
	case isAnswer && errors.Is(err, client.ErrOutcomeUnknown):
		return client.ErrOutcomeUnknown.Error() + ": " + e.Summary()
	case isAnswer:
		return e.Summary()
	case errors.Is(err, context.Canceled):
		return "interrupted"
	default:
		return err.Error()
	}
}

// HintFor returns advice on what to do about an error, or "" if there is none.
func HintFor(err error) string {
	if _, ok := errors.AsType[olderError](err); ok {
		return "The control plane is older than ecpctl: upgrade the nodes first."
	}
	if strings.Contains(ErrorSummary(err), "even with force") {
		return ""
	}
	if e, ok := errors.AsType[hintedError](err); ok {
		return e.hint
	}
	if OpensSite(err) {
		return "If this is intended, run the command again with --force."
	}
	switch client.CodeOf(err) {
	case wire.CodeUnauthenticated:
		return `Sign in with "ecpctl login", or provide a token with --token or ECP_TOKEN. For an admin token, run "sudo envoy-control-plane init" on a node that was set up with init or join; ` +
			`otherwise, set JWT_SECRET to the control plane's JWT secret and run "ecpctl token create".`
	case wire.CodeWouldEmpty, wire.CodeWouldGrow, wire.CodeWouldShrink, wire.CodeInUse, wire.CodeUnsignedSnapshot,
		wire.CodeUnusableCertificate, wire.CodeUnusableSecret, wire.CodeUnusableEndpoints:
		if strings.Contains(err.Error(), "even with force") { // documents refer to the resource
			return ""
		}
		return "If this is intended, run the command again with --force."
	case wire.CodeBackendUnreachable, wire.CodeProtectionRemoved, wire.CodeTrafficRemoved:
		return "If this is intended, run the command again with --no-probe."
	case wire.CodeProviderMoved:
		return "If the provider has really moved, run the command again with --force."
	case wire.CodeRejectedBefore:
		return `To retry the rejected change, run the command again with --force.`
	case wire.CodeTokenNotFound:
		return `If this is the ID of a signed token (from the CREDENTIAL column of "ecpctl audit"), run the command again with --signed.`
	case wire.CodeProviderUnavailable:
		return "Try again later. Until then, tokens still work: use --token or ECP_TOKEN."
	case wire.CodeReadOnly:
		return `To allow writes again, run "ecpctl cluster read-only off".`
	}
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	_, foreign := errors.AsType[x509.HostnameError](err)
	switch {
	case unknown:
		return "Use --ca or ECP_CA to specify the CA that issued the control plane's certificate. After a key rotation, copy nodes.crt from a node again."
	case foreign:
		return `Use an address listed in the node's certificate, or issue a certificate for this address with "envoy-control-plane ca issue --host".`
	case errors.Is(err, client.ErrOutcomeUnknown):
		return `Check the current state with "ecpctl get" or "ecpctl history" before you retry.`
	case isDial(err):
		return "Specify the control plane addresses with --server or ECP_SERVER."
	default:
		return ""
	}
}

// OpensSite reports whether a write was refused because it opens a site, and force would allow it. The
// guards of a site file have the same code, but point to the entry that must name the loss.
func OpensSite(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	isLocated := func(item wire.FieldError) bool { return item.Path != "" }
	return ok && e.Code == wire.CodeWouldOpen && !slices.ContainsFunc(e.Errors, isLocated)
}

// IsUnreachable reports whether an error means that no node has responded.
func IsUnreachable(err error) bool {
	_, answered := errors.AsType[*client.Error](err)
	_, refused := errors.AsType[*tls.CertificateVerificationError](err)
	return err != nil && !answered && !refused && !errors.Is(err, context.Canceled)
}

// isDial reports whether no node could be connected to.
func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
