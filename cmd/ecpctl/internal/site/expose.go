package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/sitefile"
	"github.com/org/envoy-control-plane/internal/site"
)

// firstFleet is the fleet that expose creates in a tenant that has none.
const firstFleet = "edge"

// exposeFlags are the flags of expose.
type exposeFlags struct {
	change.Flags

	settings      sitefile.Flags
	without       []string
	print, remove bool
	// expectVersion is nil for an unconditional change.
	expectVersion *string
	// These record which flags were given.
	namesTLS, namesAccessLog, namesSetting bool
	// impliesHTTPS means that the command has --https-port or an HTTPS URL, which a plain site cannot serve.
	impliesHTTPS bool
	// reportsMissing means that the caller reports a missing site, so expose does not mention it.
	reportsMissing bool
}

// exposed is the result of expose, as -o json prints it.
type exposed struct {
	wire.SiteChanged

	Status *wire.FleetStatus `json:"status,omitempty"`
}

// ExposeCommand returns the command "ecpctl expose".
func ExposeCommand(env *cli.Env) *cobra.Command {
	f := &exposeFlags{}
	cmd := &cobra.Command{
		Use:   "expose HOST [TARGET...]",
		Short: "Serve an application over HTTPS, with an automatic certificate",
		Long:  exposeHelp,
		Example: `  ecpctl expose shop.example.com 10.0.0.5:8080 10.0.0.6:8080 --accept-terms
  ecpctl expose app.localhost 127.0.0.1:10080 --no-tls --bind 127.0.0.1 --http-port 10090
  ecpctl expose app.localhost --access-log stdout
  ecpctl expose app.localhost --basic-auth-user ann --allow 127.0.0.0/8 --rate-limit 100/s
  ecpctl expose app.localhost --path /api=127.0.0.1:10081 --public /webhooks
  ecpctl expose app.localhost --without basic-auth,allow,path=/api
  ecpctl expose www.example.com web --secret edge-tls --print
  ecpctl expose app.localhost --delete`,
	}
	flags := cmd.Flags()
	expect := change.AddFlags(cmd, &f.Flags)
	change.AddProbeFlag(cmd, &f.Flags)
	flags.Lookup("force").Usage = "overwrite conflicting edits, take the hostname from another route, and skip the safety checks"
	addSiteFlags(cmd, f)
	addVersionFlag(cmd)
	flags.BoolVar(&f.print, "print", false, "only print the documents, without contacting the control plane")
	flags.BoolVar(&f.remove, "delete", false, "remove the site, and stop renewing its certificate if nothing else uses it")
	cli.GroupFlags(cmd, exposeFlagGroups())
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if flags.Changed("expect-revision") {
			f.Expect = expect
		}
		if err := f.readVersion(cmd); err != nil {
			return err
		}
		spec := &f.settings.Patch
		if flags.Changed("http-port") && spec.HTTPPort == 0 || flags.Changed("https-port") && spec.HTTPSPort == 0 {
			return cli.Misuse("a port must be between 1 and 65535")
		}
		f.namesTLS = slices.ContainsFunc([]string{"no-tls", "secret", "issuer"}, flags.Changed)
		f.namesAccessLog = flags.Changed("access-log")
		settings := []string{"gateway", "bind", "http-port", "https-port", "access-log", "accept-terms"}
		f.namesSetting = f.namesTLS || slices.ContainsFunc(settings, flags.Changed)
		if err := f.readOptions(flags); err != nil {
			return err
		}
		if err := refuseStrayValue(env, cmd, c, f, args); err != nil {
			return err
		}
		s, err := newChange(f, args)
		switch {
		case err != nil:
			return err
		case f.print:
			s.Fleet = cmp.Or(f.Fleet, firstFleet)
			discover(cmd.Context(), env, s.Patch, s.Patch.OIDCIssuer)
			return printSite(env, s)
		}
		return expose(cmd.Context(), env, c, s, f)
	})
	return cmd
}

func addVersionFlag(cmd *cobra.Command) {
	cmd.Flags().String("expect-version", "", "fail unless the site is at this `VERSION`; with none, fail if it exists")
}

// readVersion reads --expect-version. It refuses an empty value, which may be a script's unset variable.
func (f *exposeFlags) readVersion(cmd *cobra.Command) error {
	flag := cmd.Flag("expect-version")
	if !flag.Changed {
		return nil
	}
	if flag.Value.String() == "" {
		return cli.Misuse(`--expect-version needs the version that "ecpctl sites HOST" shows, or none`)
	}
	f.expectVersion = new(flag.Value.String())
	return nil
}

// expose creates, updates or removes a site.
func expose(ctx context.Context, env *cli.Env, c *client.Client, s *site.Change, f *exposeFlags) (err error) {
	if f.Fleet, err = fleetToChange(ctx, env, c, f.Fleet); err != nil {
		return err
	}
	s.Fleet, s.Result = f.Fleet, wire.SiteChanged{Tenant: c.Tenant(), Fleet: f.Fleet}
	e := &exposure{Env: env, Change: s, c: c, f: f, started: time.Now()}
	err = e.run(ctx)
	if !env.WantsTable() && !f.DryRun && (err == nil || s.Result.Change != nil) {
		return cmp.Or(env.Show(exposed{s.Result, e.status}, nil), err)
	}
	return err
}

// fleetToChange returns the value of --fleet, or else the tenant's only fleet, or else firstFleet.
func fleetToChange(ctx context.Context, env *cli.Env, c *client.Client, flag string) (string, error) {
	if flag != "" {
		return flag, nil
	}
	only, err := env.OnlyFleet(ctx, c)
	return cmp.Or(only, firstFleet), err
}

// exposure is one run of expose. Each of its steps reads the current state first, so another run
// completes an interrupted one.
type exposure struct {
	*cli.Env
	*site.Change

	c       *client.Client
	f       *exposeFlags
	started time.Time

	status *wire.FleetStatus
}

func (e *exposure) run(ctx context.Context) error {
	err := e.send(ctx)
	if err != nil {
		return e.explainFailure(ctx, err)
	}
	if err := e.sayChange(); err != nil {
		return err
	}
	done := &e.Result
	if done.Change == nil && !e.f.reportsMissing {
		e.NoteUnknownFleet(ctx, e.c, e.Fleet)
		noteSimilarSite(ctx, e.Env, e.c, e.Fleet, e.Host)
	}
	if done.Change != nil {
		own := change.Scope{}
		own.AddSite(e.Host, done.Spec)
		if e.status, err = change.AwaitChange(ctx, e.Env, e.c, &e.f.Flags, done.Change, own, e.repeat); err != nil {
			return cli.WithHint(err, e.rolloutHint(err))
		}
	}
	if e.DryRun || done.Spec == nil {
		return nil
	}
	e.sayRoutes()
	if e.f.namesAccessLog {
		noteAccessLog(e.Env, done.Spec.AccessLog)
	}
	err = e.followCertificate(ctx)
	e.sayNextSteps(ctx)
	return err
}

// send has a node make the change.
func (e *exposure) send(ctx context.Context) (err error) {
	options := wire.SiteChangeOptions{Message: e.f.Message, ExpectRevision: e.f.Expect, Strategy: e.f.StrategyOverride()}
	query := client.SiteOptions{
		ChangeOptions: client.ChangeOptions{DryRun: e.DryRun, Content: e.DryRun, Force: e.Force, Create: true},
	}
	query.ExpectVersion = e.f.expectVersion
	query.OmitGenerated = e.DryRun && e.WantsTable() // a table only counts them
	var done *wire.SiteChanged
	if e.Patch == nil {
		done, err = e.c.DeleteSite(ctx, e.Fleet, e.Host, options, query)
	} else {
		e.Patch.SiteChangeOptions = options
		if err := e.turnOnImpliedHTTPS(ctx); err != nil {
			return err
		}
		discover(ctx, e.Env, e.Patch, e.issuer(ctx))
		err = e.f.Probed(ctx, e.Env, func(probe string) (err error) {
			query.Probe = probe
			done, err = e.c.PatchSite(ctx, e.Fleet, e.Host, *e.Patch, query)
			return err
		})
	}
	if err == nil {
		e.Result = *done
	}
	return err
}

// repeat makes a dry run of the patch after a revert, and takes in the settings that it has restored.
func (e *exposure) repeat(ctx context.Context) (*wire.Changed, error) {
	if e.Patch == nil {
		return &wire.Changed{}, nil // a deletion that repeats another one does not wait
	}
	patch := *e.Patch
	patch.ExpectRevision = nil
	options := client.ChangeOptions{DryRun: true, Force: e.Force, Probe: wire.ProbeOff}
	again, err := e.c.PatchSite(ctx, e.Fleet, e.Host, patch, client.SiteOptions{ChangeOptions: options})
	if err != nil {
		return nil, err
	}
	e.Result.Spec = again.Spec
	return again.Change, nil
}

// sayChange prints the certificate steps and the change to the fleet.
func (e *exposure) sayChange() error {
	done := &e.Result
	e.sayActions()
	if done.Change == nil && !e.f.reportsMissing {
		e.Say("%s is not exposed in fleet %s", e.Host, e.Fleet)
	}
	applied := &wire.Applied{FleetCreated: done.FleetCreated, Change: done.Change}
	if e.DryRun {
		return change.ShowPreview(e.Env, e.c, &e.f.Flags, &change.Plan{}, applied)
	}
	if diff := e.shownSettings(); len(diff) > 0 && done.Change != nil {
		change.SayChangedSettings(e.Env, e.Fleet, done.Change, diff)
	} else {
		change.SayApplied(e.Env, e.Fleet, applied)
	}
	e.sayPasswords()
	return nil
}

// shownSettings returns the diff of an updated site's settings if a person reads the output. Scripts
// get none, because they may match the list of documents that it replaces.
func (e *exposure) shownSettings() []string {
	done := &e.Result
	isUpdate := done.Previous != nil && done.Spec != nil
	if !isUpdate || !e.HasHumanReader() {
		return nil
	}
	return diffSettings(sitefile.Settings(done.Previous), sitefile.Settings(done.Spec))
}

// sayActions prints the actions and notices.
func (e *exposure) sayActions() {
	for _, n := range e.Result.Notices {
		e.Advise([]wire.FieldError{{Code: n.Code, Detail: n.Detail}}) // it skips repeated ones
	}
	for _, action := range e.Result.Actions {
		e.Say("%s", cli.Clean(action))
	}
}

// printSite prints the documents that expose would write to an empty fleet.
func printSite(env *cli.Env, s *site.Change) error {
	if s.Patch.ProxyHeaders == "" { // scripts apply the documents to existing sites, and compare them with those
		s.Patch.ProxyHeaders = wire.ProxyHeadersRemove
		env.Note("notice: with these documents, the targets get no X-Real-IP or X-Forwarded-Host; to send both, add --proxy-headers set")
	}
	p, err := s.Plan(nil)
	if err != nil {
		return cmp.Or(explainRefusal(err), err)
	}
	p.Describe()
	documents, gateway := p.Documents, p.Documents[0].ID
	changesGateway := s.Patch.Bind != "" || len(s.Patch.AccessLog) > 0 || len(s.Result.Spec.TrustedProxies) > 0
	if s.Result.Spec.Gateway != "" && !changesGateway {
		documents = documents[1:] // applying a new Gateway would replace the user's own
		env.Note("notice: the Gateway %s is not printed; it must exist and set spec.allowedListeners", gateway)
	} else {
		env.Note("notice: if the fleet already has %s, omit it: applying it would replace its address and port", gateway)
	}
	if p.OrdersCertificate() {
		env.Note("notice: these documents need a certificate: ecpctl certificates put %s --names %[1]s", wire.ShellWord(s.Host))
	}
	for _, c := range p.Credentials {
		env.Note("notice: these documents need a secret: ecpctl secrets put %s --from-file %s=FILE --fleets %s", c.Secret, c.Key, s.Fleet)
	}
	for _, n := range s.Result.Notices {
		env.Advise([]wire.FieldError{{Detail: n.Detail}})
	}
	if env.Output == "json" {
		var items []any
		for _, d := range documents {
			items = append(items, d.JSON)
		}
		return env.Show(cli.Object{"apiVersion": "v1", "kind": "List", "items": items}, nil)
	}
	env.Output = "yaml"
	for _, d := range documents {
		_, _ = fmt.Fprintln(env.Out, "---") // Show returns the error
		if err := env.Show(d.JSON, nil); err != nil {
			return err
		}
	}
	return nil
}
