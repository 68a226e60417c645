package site

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
	"github.com/org/envoy-control-plane/internal/site"
)

// setResult is the result of "sites apply" and "sites diff", as -o json prints it.
type setResult struct {
	wire.SitesChanged

	// Differs is true if the file has changed anything, or would.
	Differs bool              `json:"differs"`
	Status  *wire.FleetStatus `json:"status,omitempty"`
}

// setRun is one run of "sites apply" or "sites diff".
type setRun struct {
	*cli.Env

	c       *client.Client
	f       *setFlags
	file    *sitefile.File
	started time.Time

	// result has no Change until the nodes have accepted the file.
	result setResult
}

// applySet applies a site file or, in a dry run, prints what that would change.
func applySet(ctx context.Context, env *cli.Env, c *client.Client, f *setFlags) error {
	file, err := sitefile.Read(f.Files[0], env.In)
	if err != nil {
		return err
	}
	for _, note := range file.Notes { // the values may be intended, so these fail no strict run
		env.Note("note: %s", cli.Clean(note))
	}
	if f.Fleet, err = fleetToChange(ctx, env, c, f.Fleet); err != nil {
		return err
	}
	file.Set.SiteChangeOptions = wire.SiteChangeOptions{Message: f.Message, ExpectRevision: f.Expect, Strategy: f.StrategyOverride()}
	r := &setRun{Env: env, c: c, f: f, file: file, started: time.Now()}
	r.discover(ctx)
	if f.DryRun {
		err = r.preview(ctx)
	} else {
		err = r.write(ctx)
	}
	if !env.WantsTable() && r.result.Change != nil { // also after a failed wait, because it has the new passwords
		return cmp.Or(env.Show(r.result, nil), err)
	}
	return err
}

// discover adds the endpoints of the sites' OIDC issuers to the set. Nodes never fetch them.
func (r *setRun) discover(ctx context.Context) {
	var issuers []string
	for _, entry := range r.file.Set.Sites {
		if entry.OIDCIssuer != "" && !slices.Contains(issuers, entry.OIDCIssuer) {
			issuers = append(issuers, entry.OIDCIssuer)
		}
	}
	var failures []wire.FieldError
	r.file.Set.OIDCProviders, failures = oidcdiscovery.Client{Scopes: true}.FetchAll(ctx, issuers)
	r.Advise(failures)
}

// send sends the set. The errors, warnings and notices refer to the file.
func (r *setRun) send(ctx context.Context, set wire.SiteSet, o client.ChangeOptions) (*wire.SitesChanged, error) {
	o.Create = true
	o.Force = o.Force || r.f.Force
	options := client.SiteSetOptions{SiteOptions: client.SiteOptions{ChangeOptions: o}, Prune: r.f.prune}
	request := r.c.PutSites
	if r.f.diff {
		request = r.c.DiffSites
	}
	done, err := request(ctx, r.f.Fleet, set, options)
	if err != nil {
		return nil, err
	}
	r.locateAdvice(done)
	return done, nil
}

// preview prints what the file would change.
func (r *setRun) preview(ctx context.Context) error {
	options := client.ChangeOptions{DryRun: true, Content: !r.WantsTable()}
	if !r.f.diff {
		options.Probe = r.f.PreviewProbe()
	}
	tried, err := r.send(ctx, r.file.Set, options)
	if refusal := err; r.f.diff && !r.f.Force && (isSafetyCheck(refusal) || cli.OpensSite(refusal)) {
		// Like "ecpctl diff", this shows the difference although applying it needs --force.
		options.Force = true
		if tried, err = r.send(ctx, r.file.Set, options); err == nil {
			r.Note("%s", r.onlyHint())
			r.Note("applying this file needs --force: %s", cli.Clean(cli.ErrorSummary(refusal)))
		}
	}
	if err != nil {
		return r.explainFailure(err)
	}
	r.record(tried)
	r.sayPreview()
	r.sayAdvice(tried)
	if reason := r.describeLoggedPasswords(tried); reason != "" {
		r.Note("note: %s\n%s", reason, passwordRemedy)
	}
	if err := r.f.Enforce(r.Env, tried.Change.Warnings); err != nil {
		return err
	}
	// The node's notice explains a difference that the translator causes, and the file is not responsible.
	isTranslatorOnly := tried.Change.TranslatorOnly && !changesSites(tried)
	return r.f.ExitIf(r.result.Differs && !isTranslatorOnly)
}

// isSafetyCheck reports whether a change was refused only for its size, its history or a moved provider.
func isSafetyCheck(err error) bool {
	codes := []wire.Code{wire.CodeWouldGrow, wire.CodeWouldShrink, wire.CodeWouldEmpty, wire.CodeRejectedBefore, wire.CodeProviderMoved}
	return slices.Contains(codes, client.CodeOf(err))
}

func (r *setRun) record(done *wire.SitesChanged) {
	if done.FleetCreated {
		r.NewFleet = cli.NewFleet{Name: r.f.Fleet, DryRun: r.f.DryRun}
	}
	changesFleet := done.FleetCreated || len(done.Change.Changed)+len(done.Change.Documents) > 0
	r.result = setResult{SitesChanged: *done, Differs: changesFleet || changesSites(done)}
}

// changesSites also notices a new password or client secret, which makes no revision.
func changesSites(done *wire.SitesChanged) bool {
	return slices.ContainsFunc(done.Sites, func(o wire.SiteOutcome) bool { return o.Op != "" })
}

// write applies the file, and follows its rollout.
func (r *setRun) write(ctx context.Context) error {
	if err := r.preflight(ctx); err != nil {
		return err
	}
	var done *wire.SitesChanged
	err := r.f.Probed(ctx, r.Env, func(probe string) (err error) {
		done, err = r.send(ctx, r.file.Set, client.ChangeOptions{Probe: probe})
		return err
	})
	if err != nil {
		return r.explainFailure(err)
	}
	r.record(done)
	r.sayApplied()
	r.sayAdvice(done)
	if !r.f.FollowsRollout() {
		return nil
	}
	own := change.Scope{}
	for _, s := range r.file.Set.Sites { // the response omits unchanged sites
		own.AddSite(s.Host, &s.SiteSpec)
	}
	if r.result.Status, err = change.AwaitChange(ctx, r.Env, r.c, &r.f.Flags, done.Change, own, r.repeat); err != nil {
		r.noteLeftovers(ctx, err)
		return err
	}
	if !r.f.Wait.On {
		return nil
	}
	return r.awaitCertificates(ctx)
}

// noteLeftovers names the passwords that outlast a failed rollout.
func (r *setRun) noteLeftovers(ctx context.Context, cause error) {
	if restored := change.RolledBackTo(cause); restored > 0 {
		change.ReportLeftovers(context.WithoutCancel(ctx), r.Env, r.c, r.f.Fleet, restored)
	}
}

// preflight fails if --strict or --fail-on-notice forbids the write, or if it would print passwords into a log.
func (r *setRun) preflight(ctx context.Context) error {
	if !r.f.IsStrict() && !r.mayLogPasswords() {
		return nil
	}
	tried, err := r.send(ctx, r.file.Set, client.ChangeOptions{DryRun: true})
	if err != nil {
		return r.explainFailure(err)
	}
	if reason := r.describeLoggedPasswords(tried); reason != "" {
		return cli.WithHint(cli.Unwritten(errors.New(reason)), passwordRemedy)
	}
	if !r.f.IsStrict() {
		return nil
	}
	// The write returns the findings again, and may ask about them.
	r.advise(slices.DeleteFunc(noticesOf(tried), wire.FieldError.IsFinding))
	if err := r.f.Enforce(r.Env, tried.Change.Warnings); err != nil {
		r.warn(tried.Change.Warnings)
		return err
	}
	return nil
}

// repeat makes a dry run of the file after a revert.
func (r *setRun) repeat(ctx context.Context) (*wire.Changed, error) {
	set := r.file.Set
	set.ExpectRevision = nil
	again, err := r.send(ctx, set, client.ChangeOptions{DryRun: true, Probe: wire.ProbeOff})
	if err != nil {
		return nil, err
	}
	return again.Change, nil
}

// explainFailure prints the steps that a failed change has completed, makes its errors refer to the file,
// and adds what to do.
func (r *setRun) explainFailure(err error) error {
	problem, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	actions := takeActions(problem)
	hint := hintForSet(problem)
	if isForceable(problem) {
		hint = strings.TrimSpace(r.onlyHint() + "\n" + cmp.Or(hint, cli.HintFor(err)))
	}
	isRepeated := len(problem.Errors) == 1 && problem.Errors[0].Detail == problem.Detail
	if isRepeated || problem.Code == wire.CodeInvalid && len(problem.Errors) > 0 {
		err = cli.WithSummary(err, "the file was refused") // the next lines have the reasons, with their positions
	}
	// The error may have an exit code, which RelocateError does not keep.
	if moved, ok := errors.AsType[*client.Error](change.RelocateError(problem, r.file.Locate)); ok {
		*problem = *moved
	}
	switch {
	case r.f.DryRun:
		return cli.WithHint(err, hint)
	case len(actions) > 0:
		r.sayLines(actions)
		return cli.WithHint(err, cmp.Or(hint, cli.HintFor(err), "Run the command again to complete the sites."))
	}
	return cli.WithHint(cli.Unwritten(err), hint)
}

// isForceable reports whether the hint for a refusal may recommend --force.
func isForceable(err error) bool {
	others := []wire.Code{
		wire.CodeSiteEdited, wire.CodeHostInUse, wire.CodeInUse, wire.CodeSecretTaken,
		wire.CodeUnusableCertificate, wire.CodeUnusableSecret,
	}
	return isSafetyCheck(err) || cli.OpensSite(err) || slices.Contains(others, client.CodeOf(err))
}

// onlyHint precedes every recommendation of --force, which also lets --prune delete most of a fleet.
func (r *setRun) onlyHint() string {
	if r.file.Set.Only != nil {
		return `The key "only" protects the other sites of the fleet in any case.`
	}
	return `If other files share this fleet, first name this file's hostnames in the top-level key "only", which protects the other sites.`
}

// hintForSet says in terms of a file what to do about a refusal, or returns "".
func hintForSet(problem *client.Error) string {
	has := func(path string) bool {
		return slices.ContainsFunc(problem.Errors, func(e wire.FieldError) bool { return e.Path == path })
	}
	switch {
	case has("accept_terms"):
		return `Add "accept-terms: true" to the top level of the file, or give each site the key "secret" or "no-tls". ` +
			`For internal names, create a local CA with "ecpctl issuers put --local" instead.`
	case problem.Code == wire.CodeSiteEdited:
		return "Edit the documents instead. To overwrite the edit, run the command again with --force."
	case problem.Code == wire.CodeHostInUse && !has(site.PathPrune):
		return "Change or remove the document or site that has the hostname. To take it from a route, run the command again with --force."
	case problem.Code == wire.CodeAddressConflict:
		return `Choose other ports with the keys "http-port" and "https-port", or name the Gateway that has them with "gateway".`
	case problem.Code == wire.CodeSecretsDisabled:
		return `HTTPS needs secrets, as do passwords and OIDC. Start the nodes with --secrets-key-file, or use "no-tls: true".`
	}
	return ""
}
