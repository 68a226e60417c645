package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/site"
)

const (
	orOtherGateway  = "or use another Gateway with --gateway, --http-port and --https-port."
	needsTenantRole = "Ordering a certificate needs the operator role for the whole tenant. Without it, use --secret or --no-tls."
)

// adviceFor says in terms of flags what to do about a refusal of package site. It reports whether
// an error with that code and path is such a refusal.
func adviceFor(e wire.FieldError) (string, bool) {
	if e.Code == wire.CodeSiteEdited {
		return "Edit the documents instead. To overwrite the edit, run the command again with --force.", true
	}
	if e.Code == wire.CodeInvalid && slices.Contains(optionFields(), e.Path) {
		return `see --` + site.FlagFor(strings.Replace(e.Path, "providers", "issuer", 1)) + ` and --without in "ecpctl expose --help"`, true
	}
	advice, ok := map[wire.FieldError]string{
		{Code: wire.CodeInvalid, Path: "targets"}:      specifyTargets,
		{Code: wire.CodeInvalid, Path: "service"}:      "",
		{Code: wire.CodeInvalid, Path: "https_port"}:   "specify --http-port and --https-port",
		{Code: wire.CodeInvalid, Path: "tls.issuer"}:   "specify it with --issuer",
		{Code: wire.CodeInvalid, Path: "accept_terms"}: "add --accept-terms, or use --secret or --no-tls",

		{Code: wire.CodeHostInUse, Path: site.PathHost}: "Change or remove that document. " +
			"To take the hostname from a route or an Ingress anyway, run the command again with --force.",
		{Code: wire.CodeAddressConflict, Path: "gateway"}: "Choose one with --gateway, " +
			"and ports that the others do not use with --http-port and --https-port.",
		{Code: wire.CodeAddressConflict, Path: "bind"}: "Omit --bind, change the Gateway's annotation ecp.internal/bind, " + orOtherGateway,
		{Code: wire.CodeInvalidDocument, Path: "gateway"}: "Set spec.allowedListeners.namespaces.from to All in the Gateway and apply it, " +
			orOtherGateway,
		{Code: wire.CodeIssuerNotFound, Path: "tls.issuer"}:  `Create one (see "ecpctl issuers put --help") and pass it to --issuer, or use --secret.`,
		{Code: wire.CodeInvalidDocument, Path: "access_log"}: "",
		{Code: wire.CodeSecretNotFound, Path: "tls.secret"}:  "",
		{Code: wire.CodeSecretTaken, Path: "tls"}:            "",
		{Code: wire.CodeInUse, Path: site.PathHost}:          "",
	}[wire.FieldError{Code: e.Code, Path: e.Path}]
	return advice, ok
}

// explainRefusal gives a refusal of package site its exit code and advice, whether a node or ecpctl
// has planned the change. It returns nil for other errors.
func explainRefusal(err error) error {
	var e wire.FieldError
	if local, ok := errors.AsType[*site.Error](err); ok {
		e = wire.FieldError(*local)
	} else if remote, ok := errors.AsType[*client.Error](err); ok && len(remote.Errors) == 1 {
		e = remote.Errors[0]
	}
	switch advice, ok := adviceFor(e); {
	case !ok:
		return nil
	case e.Code == wire.CodeInvalid:
		return cli.Misuse("%s%s", e.Detail, cli.Prefixed("; ", advice))
	default:
		return cli.Refusal(fmt.Sprintf("%s: %s", e.Code, e.Detail), advice)
	}
}

// explainFailure prints the steps that a failed change has completed, and adds what to do.
func (e *exposure) explainFailure(ctx context.Context, err error) error {
	hint := ""
	if problem, ok := errors.AsType[*client.Error](err); ok {
		lacksTargets := len(problem.Errors) == 1 && problem.Errors[0].Path == "targets" && problem.Code == wire.CodeInvalid
		if lacksTargets && e.Patch != nil && len(e.Patch.Targets) == 0 {
			if unknown := e.explainUnknownSite(ctx); unknown != nil {
				return unknown
			}
		}
		e.Result.Actions = append(e.Result.Actions, takeActions(problem)...)
		switch {
		case problem.Code == wire.CodeAddressConflict:
			hint = "Choose other ports with --http-port and --https-port, or attach to the Gateway that has them with --gateway."
		case problem.Code == wire.CodeSecretsDisabled:
			hint = "HTTPS needs secrets, as do passwords and OIDC. Start the nodes with --secrets-key-file, or use --no-tls."
		case problem.Code == wire.CodeForbidden && len(problem.Errors) == 1 && problem.Errors[0].Path == "tls":
			hint, problem.Errors = needsTenantRole, nil
		}
	}
	if len(e.Result.Actions) > 0 && !e.DryRun {
		e.sayActions()
		return cli.WithHint(err, cmp.Or(hint, cli.HintFor(err), "Run the command again to complete the site."))
	}
	return cmp.Or(explainRefusal(err), cli.WithHint(cli.Unwritten(err), hint))
}

// takeActions removes the steps that a failed change has completed from its errors, and returns them.
func takeActions(problem *client.Error) (actions []string) {
	problem.Errors = slices.DeleteFunc(problem.Errors, func(f wire.FieldError) bool {
		if f.Path == site.PathActions {
			actions = append(actions, f.Detail)
		}
		return f.Path == site.PathActions
	})
	return actions
}

// rolloutHint says what to do if proxies could not open the site's ports.
func (e *exposure) rolloutHint(err error) string {
	if !strings.Contains(err.Error(), "bind") || e.f.remove {
		return ""
	}
	return "Free the port and allow Envoy to bind it (ports below 1024 need root or CAP_NET_BIND_SERVICE), " +
		"or choose others with --http-port and --https-port."
}
