package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/offline"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
)

// validation holds the flags and the findings of the validate command.
type validation struct {
	input                manifest.Input
	fleet                string
	strict, failOnNotice bool
	assumed              wire.LiveNames

	errors, warnings, notices []wire.FieldError
	// missing holds the flags that would declare the missing endpoints and secrets to exist.
	missing []string
}

func validateCommand() *cobra.Command {
	v := &validation{}
	cmd := &cobra.Command{
		Use:   "validate -f FILE|DIR|-",
		Short: "Validate Gateway API documents and Envoy resources without a cluster",
		Long: `Validate the files of one fleet, with the same checks as a dry run of "ecpctl apply" against an
empty fleet. The command needs no cluster, network or credentials, and writes nothing. It reports
each error, warning and notice with its file and line, and exits with code 1 if there is an error.

A reference to endpoints or a secret that the files do not contain is a warning. If they exist only
in the cluster, name them with --assume-endpoints and --assume-secrets. This includes the
certificates of Gateways, although "ecpctl apply" rejects a Gateway whose secret does not exist.
Routes and Ingresses need their Gateway among the files.

Checks that only Envoy makes, such as whether a port is free, happen during the rollout.`,
		Example: `  envoy-control-plane validate -f edge/
  envoy-control-plane validate -f edge/ --strict --assume-endpoints '*' --assume-secrets edge-tls`,
		RunE: func(cmd *cobra.Command, args []string) error {
			v.input.Paths = append(v.input.Paths, args...) // the shell expands -f *.yaml to several arguments
			if len(v.input.Paths) == 0 {
				return config.UsageError{Err: errors.New("-f is required: specify a file, a directory, or - for standard input")}
			}
			return v.run(cmd)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&v.input.Paths, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	flags.BoolVarP(&v.input.Recursive, "recursive", "R", false, "read directories recursively")
	flags.StringVar(&v.input.Gateway, "gateway", "", manifest.GatewayUsage)
	flags.StringSliceVar(&v.input.SkipKinds, "skip-kind", nil, manifest.SkipKindUsage)
	flags.BoolVar(&v.strict, "strict", false, "also exit with code 1 if there is a warning")
	flags.BoolVar(&v.failOnNotice, "fail-on-notice", false, "also exit with code 1 if there is a notice")
	flags.StringVar(&v.fleet, "fleet", "default", "fleet `NAME` to use in error and warning messages")
	flags.StringSliceVar(&v.assumed.Endpoints, "assume-endpoints", nil,
		"`SERVICES` whose endpoints exist in the cluster, or * for all")
	flags.StringSliceVar(&v.assumed.Secrets, "assume-secrets", nil,
		"`NAMES` of secrets that exist in the cluster, or * for all")
	return cmd
}

func (v *validation) run(cmd *cobra.Command) error {
	v.input.Stdin = cmd.InOrStdin()
	plan, err := v.input.Load()
	v.warnings, v.notices = plan.Warnings, plan.Notices
	if err != nil {
		plan.Documents = nil // their references to the unreadable ones would be errors too
		for line := range strings.SplitSeq(err.Error(), "\n") {
			v.errors = append(v.errors, wire.FieldError{Detail: line})
		}
	}
	if err := v.dryRun(cmd.Context(), plan); err != nil {
		return err
	}
	if len(v.errors) > 0 {
		// The API's warnings are left out, because an unreadable file makes everything in it look missing.
		printFindings(cmd.ErrOrStderr(), "warning", plan.Warnings)
		printFindings(cmd.ErrOrStderr(), "notice", plan.Notices)
		printFindings(cmd.ErrOrStderr(), "error", v.errors)
		return fmt.Errorf("found %s", counted(len(v.errors), "error"))
	}
	printFindings(cmd.ErrOrStderr(), "warning", v.warnings)
	printFindings(cmd.ErrOrStderr(), "notice", v.notices)
	if len(v.missing) > 0 {
		hint := "if the missing endpoints or secrets exist in the cluster, add " + strings.Join(v.missing, " ")
		printFindings(cmd.ErrOrStderr(), "hint", []wire.FieldError{{Detail: hint}})
	}
	warnings, notices := counted(len(v.warnings), "warning"), counted(len(v.notices), "notice")
	isAdvice := func(notice wire.FieldError) bool { return !notice.IsFinding() }
	switch {
	case v.strict && len(v.warnings) > 0:
		return fmt.Errorf("found %s, and --strict treats warnings as errors", warnings)
	case v.failOnNotice && slices.ContainsFunc(v.notices, isAdvice):
		return fmt.Errorf("found %s, and --fail-on-notice treats notices as errors", notices)
	}
	valid := counted(len(plan.Staged)+len(plan.Endpoints)+len(plan.Secrets), "resource")
	if len(plan.Documents) > 0 {
		valid = counted(len(plan.Documents), "document") + ", " + valid
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "valid: %s, %s, %s\n", valid, warnings, notices)
	return err
}

// dryRun collects the findings about a plan. Unlike ecpctl, it continues after a rejected request.
func (v *validation) dryRun(ctx context.Context, plan *manifest.Plan) error {
	c, err := offline.NewClient(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var with wire.LiveNames
	for _, s := range plan.Secrets {
		with.Secrets = append(with.Secrets, s.Name)
		if written, err := c.TrySecret(ctx, s.Name, s.Raw); v.accepted(err, s.Origin.Locate) {
			v.record(written.Warnings, written.Notices, s.Origin.Locate)
		}
	}
	for _, e := range plan.Endpoints {
		with.Endpoints = append(with.Endpoints, e.Name)
		if written, err := c.TryEndpoints(ctx, e.Name, e.Raw); v.accepted(err, e.Origin.Locate) {
			v.record(written.Warnings, written.Notices, e.Origin.Locate)
		}
	}
	if len(plan.Staged)+len(plan.Documents) > 0 {
		needed := references(ctx, plan)
		set := wire.ChangeSet{With: &wire.LiveNames{
			Endpoints: v.assume("--assume-endpoints", v.assumed.Endpoints, needed[fsmpb.Reference_ENDPOINTS], with.Endpoints),
			Secrets:   v.assume("--assume-secrets", v.assumed.Secrets, needed[fsmpb.Reference_SECRET], with.Secrets),
		}}
		for _, d := range plan.Staged {
			set.Upsert = append(set.Upsert, d.Raw)
		}
		for _, d := range plan.Documents {
			set.Documents = append(set.Documents, d.Raw)
		}
		v.assumeProviders(&set)
		v.tolerateMissing(plan.NeededSecrets, set.With)
		changed, err := c.Change(ctx, v.fleet, set, client.ChangeOptions{DryRun: true, Create: true})
		if v.accepted(err, plan.Locate) {
			v.record(changed.Warnings, changed.Notices, plan.Locate)
		}
	}
	return ctx.Err()
}

// assumeProviders replaces OIDC discovery, which needs the network, with placeholders.
func (v *validation) assumeProviders(set *wire.ChangeSet) {
	const placeholder = "https://provider.invalid/"
	set.OIDCProviders = map[string]wire.OIDCProvider{}
	for _, issuer := range oidcdiscovery.Issuers(set.Documents) {
		set.OIDCProviders[issuer] = wire.OIDCProvider{AuthorizationEndpoint: placeholder, TokenEndpoint: placeholder}
		v.notices = append(v.notices, wire.FieldError{Detail: fmt.Sprintf(
			"the OIDC provider %q was not contacted; apply discovers its endpoints", issuer)})
	}
}

// tolerateMissing declares the secrets of documents to exist, with a warning for each one that was
// not declared yet. The API would reject the documents, but such secrets are rarely kept in files.
func (v *validation) tolerateMissing(secrets []manifest.Dependency, with *wire.LiveNames) {
	for _, s := range secrets {
		if !s.Optional && !slices.Contains(with.Secrets, s.Name) {
			with.Secrets = append(with.Secrets, s.Name)
			detail := fmt.Sprintf("the secret %q is not in the files; apply fails unless it exists in the cluster", s.Name)
			v.record([]wire.FieldError{{Path: s.Path, Detail: detail}}, nil, s.Origin.Locate)
		}
	}
}

// accepted records the errors of a rejected request, and reports whether err is nil.
func (v *validation) accepted(err error, locate manifest.Locator) bool {
	if e, ok := errors.AsType[*client.Error](err); ok && len(e.Errors) > 0 {
		v.errors = append(v.errors, manifest.Relocate(e.Errors, locate)...)
	} else if err != nil {
		v.errors = append(v.errors, manifest.Relocate([]wire.FieldError{{Detail: err.Error()}}, locate)...)
	}
	return err == nil
}

func (v *validation) record(warnings, notices []wire.FieldError, locate manifest.Locator) {
	v.warnings = append(v.warnings, manifest.Relocate(warnings, locate)...)
	v.notices = append(v.notices, manifest.Relocate(notices, locate)...)
}

// references returns, by kind, the names that the resources and documents request from the control plane.
func references(ctx context.Context, plan *manifest.Plan) map[fsmpb.Reference_Kind]map[string]bool {
	names := map[fsmpb.Reference_Kind]map[string]bool{fsmpb.Reference_ENDPOINTS: {}, fsmpb.Reference_SECRET: {}}
	for _, e := range plan.NeededEndpoints {
		names[fsmpb.Reference_ENDPOINTS][e.Name] = true
	}
	for _, s := range plan.NeededSecrets {
		names[fsmpb.Reference_SECRET][s.Name] = true
	}
	decoder := resource.New()
	for _, d := range plan.Staged {
		res, _ := decoder.Decode(ctx, "", d.Raw) // the dry run reports the errors
		for _, ref := range res.GetReferences() {
			if ofKind := names[ref.GetKind()]; ofKind != nil && ref.GetOurs() {
				ofKind[ref.GetName()] = true
			}
		}
	}
	return names
}

// assume returns the names that count as existing: those in the files, and the needed ones that a
// flag lists. It records the other needed names as missing.
func (v *validation) assume(flag string, listed []string, needed map[string]bool, inFiles []string) []string {
	for _, name := range inFiles {
		delete(needed, name)
	}
	var missing []string
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if slices.Contains(listed, "*") || slices.Contains(listed, name) {
			inFiles = append(inFiles, name)
		} else {
			missing = append(missing, name)
		}
	}
	if missing != nil {
		v.missing = append(v.missing, flag, wire.ShellWord(strings.Join(missing, ",")))
	}
	return inFiles
}

// printFindings prints one line for each finding, without any control characters from the files.
func printFindings(w io.Writer, severity string, findings []wire.FieldError) {
	for _, f := range findings {
		fmt.Fprintf(w, "%s: %s\n", severity, printable.Line(manifest.Describe(f)))
	}
}

// counted returns a count with its noun, such as "2 errors".
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
