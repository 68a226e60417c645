package change

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// Result is the outcome of a change, as -o json prints it.
type Result struct {
	Tenant       string                  `json:"tenant"`
	Fleet        string                  `json:"fleet,omitempty"`
	FleetCreated bool                    `json:"fleet_created,omitempty"`
	Endpoints    []wire.EndpointsWritten `json:"endpoints,omitempty"`
	Secrets      []wire.SecretWritten    `json:"secrets,omitempty"`
	Change       *wire.Changed           `json:"change,omitempty"`
	Status       *wire.FleetStatus       `json:"status,omitempty"`
	Leftovers    []Leftover              `json:"leftovers,omitempty"`
}

// ApplyCommand returns the command "ecpctl apply".
func ApplyCommand(env *cli.Env) *cobra.Command {
	f := &Flags{}
	cmd := &cobra.Command{
		Use:   "apply -f FILE|DIR|- [--fleet FLEET]",
		Short: "Apply Gateway API documents and Envoy resources to a fleet as one revision",
		Long: `Apply Gateway API documents, and Envoy resources with "@type", from YAML or JSON files, directories
(*.yaml, *.yml, *.json) or standard input ("-"). A file may contain multiple documents, lists, or
the output of "ecpctl get" or "kubectl get". Kubernetes objects are parsed as in kubectl, and Envoy
resources as in Envoy.

The documents and resources become one revision of the fleet, unless nothing has changed. The fleet
is created if it does not exist. ClusterLoadAssignments and Secrets are not part of a revision: they
are shared within the tenant and reach the proxies immediately. If any part is rejected, nothing is
written.

Without --fleet, the tenant's only fleet is used, except with --prune.

A directory written for Kubernetes can be applied as it is. Services, Namespaces, ConfigMaps with
ca.crt or response.body, and Envoy Gateway's SecurityPolicy, BackendTrafficPolicy,
ClientTrafficPolicy, HTTPRouteFilter and Backend are stored as documents too. A Secret of type
kubernetes.io/tls goes to the secret store, for this fleet only if it is new; next to Gateways or
routes, it is skipped unless something refers to it. So do the keys of an Opaque Secret that a
SecurityPolicy needs. Other kinds are skipped. The exception is an unsupported policy for a Gateway,
route or Service, which is an error unless --skip-kind names it. Helm charts and Kustomize patches
must be rendered first.

An Ingress is stored too, with the Secrets that it needs, if a Gateway in the files or in the fleet
lists its class in the annotation ecp.internal/ingress-classes. Other Ingresses are skipped.

--prune spares the sites of "ecpctl expose", and names them. To keep those in a file, use
"ecpctl sites apply".

Likely errors, such as a reference to an unknown name or a resource that no proxy requests, produce
warnings. With --strict, any warning makes the command exit with code 1 and write nothing. Other
advice, such as a change to endpoints that another fleet uses, produces notices. With
--fail-on-notice, a notice also makes the command fail and write nothing, unless it is about a probe,
a redirect loop, a removed protection or rule, or a change that was reverted before.

A proxy probes the change's new backends. If one is down although its predecessor works, the command
retries for a minute, and then exits with code 4 and writes nothing. In a terminal, it asks instead,
unless --wait=healthy or --atomic is set; no answer means no. --no-probe skips the probe.

The revision is rolled out to a few proxies first, and to the rest if it succeeds there; see
"ecpctl rollout". The command watches the rollout for up to 10 seconds. If a proxy rejects the
revision (NACK), it exits with code 4 and Envoy's error message. After a pause, a bake time or the
10 seconds, it says what is pending, and succeeds. With --wait, it succeeds only once all connected
proxies have the revision, and any deleted secret that a site in the files needs.

If the revision is rolled back meanwhile, the command reverts the endpoints in the files, unless they
are new or someone has changed them since. --atomic also reverts the secrets, and waits for the site
check if that can roll the revision back; such a rollback reverts no secrets. The command lists the
endpoints and secrets that stay in effect.`,
		Example: `  ecpctl apply -f edge/ --fleet edge -m "new route" --wait
  ecpctl apply -f edge/ --fleet edge --prune --dry-run
  ecpctl apply -R -f k8s/ --fleet store --gateway infra/public
  ecpctl apply -f edge/ --fleet edge --strict --atomic
  ecpctl apply -f listener.yaml -f clusters.yaml --fleet edge --expect-revision 12
  ecpctl get resources --fleet edge -o json | ecpctl apply -f - --fleet staging
  ecpctl apply -f endpoints.yaml`,
		Args: cli.NoArguments,
	}
	flags := cmd.Flags()
	addInputFlags(cmd, f)
	flags.BoolVar(&f.prune, "prune", false, "delete the fleet's resources that are not in the files, and its documents too if the files have any")
	flags.BoolVar(&f.Strict, "strict", false, "treat warnings as errors and write nothing")
	flags.BoolVar(&f.atomic, "atomic", false, "like --wait, but also revert secrets if the revision is rolled back")
	RunApply(env, cmd, f)
	return cmd
}

// RunApply adds the change flags to a command, and makes it apply the files in f.
func RunApply(env *cli.Env, cmd *cobra.Command, f *Flags) {
	expect := AddFlags(cmd, f)
	AddProbeFlag(cmd, f)
	cmd.Flags().BoolVar(&f.failOnNotice, "fail-on-notice", false, "treat notices as errors and write nothing")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if cmd.Flags().Changed("expect-revision") {
			f.Expect = expect
		}
		f.Wait.On = f.Wait.On || f.atomic
		if f.atomic && f.Wait.Goal != WaitHealthy {
			f.Wait.Goal = waitChecked
		}
		return apply(cmd.Context(), env, c, f)
	})
}

func apply(ctx context.Context, env *cli.Env, c *client.Client, f *Flags) error {
	p, err := readPlan(ctx, env, c, f)
	if err != nil {
		return err
	}
	return Submit(ctx, env, c, f, p)
}

// Submit applies a plan or, with --dry-run, prints what it would change.
func Submit(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan) error {
	if f.DryRun {
		return DryRun(ctx, env, c, f, p)
	}
	done := &Result{Tenant: c.Tenant(), Fleet: f.Fleet}
	err := ApplyPlan(ctx, env, c, f, p, done)
	if !env.WantsTable() && (err == nil || done.FleetCreated || done.Endpoints != nil || done.Secrets != nil || done.Change != nil) {
		if failed := env.Show(done, nil); failed != nil {
			return failed
		}
	}
	return err
}

// ApplyPlan writes a plan and follows its rollout. It records the results in done.
func ApplyPlan(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan, done *Result) error {
	tried, err := preflight(ctx, env, c, f, p)
	if err != nil {
		return cli.Unwritten(err)
	}
	switch err = writeBundle(ctx, env, c, f, p, done); {
	case client.CodeOf(err) != wire.CodeBodyTooLarge:
		err = cli.Unwritten(err)
	case f.atomic && f.HasChangeSet(p) && p.hasLive():
		err = errors.New("nothing was written: --atomic must write everything at once, " +
			"but the input exceeds the request limit; split it, or use --wait instead")
	default:
		err = writeSequence(ctx, env, c, f, p, tried, done)
	}
	if err != nil {
		return err
	}
	if done.Change == nil {
		if f.Wait.On {
			env.Note("endpoints and secrets are not part of a revision, so there is nothing to wait for")
		}
		return nil
	}
	noteSparedSites(ctx, env, c, f, p)
	env.Warn(p.splits(done.Endpoints, done.Change))
	done.Status, err = AwaitChange(ctx, env, c, f, done.Change, p.scope(), repeatPlan(env, c, f, p))
	if err != nil && (p.hasLive() || RolledBackTo(err) > 0) {
		cleanUp(ctx, env, c, f, done, err)
	}
	return err
}

// writeBundle writes a whole plan as one command, and records the results in done.
func writeBundle(ctx context.Context, env *cli.Env, c *client.Client, f *Flags, p *Plan, done *Result) error {
	var w *wire.Applied
	err := f.Probed(ctx, env, func(probe string) (err error) {
		if f.Strategy == "now" && !f.HasChangeSet(p) { // only a change set tells the node that it must not refuse
			probe = wire.ProbeOff
		}
		o := client.ChangeOptions{Force: f.Force, Create: true, Probe: probe}
		w, err = p.send(ctx, c.Apply, f.Fleet, f.changeSetIfAny(p), o)
		return err
	})
	if err != nil {
		return err
	}
	done.FleetCreated, done.Secrets, done.Endpoints, done.Change = w.FleetCreated, w.Secrets, w.Endpoints, w.Change
	SayApplied(env, f.Fleet, w)
	return nil
}

// SayApplied prints what a bundle has written.
func SayApplied(env *cli.Env, fleet string, w *wire.Applied) {
	if w.FleetCreated {
		env.Say("fleet %s created", fleet)
		env.NewFleet = cli.NewFleet{Name: fleet}
	}
	for i := range w.Secrets {
		saySecret(env, &w.Secrets[i])
	}
	for i := range w.Endpoints {
		sayEndpoints(env, &w.Endpoints[i])
	}
	if w.Change != nil {
		sayChanged(env, fleet, w.Change)
	}
}

// splits warns when endpoints change together with a cluster that uses them: the endpoints reach all
// proxies immediately, but the cluster is rolled out gradually.
func (p *Plan) splits(endpoints []wire.EndpointsWritten, change *wire.Changed) (out []wire.FieldError) {
	moved := map[string]bool{}
	for _, e := range endpoints {
		moved[e.Service] = !e.Unchanged
	}
	services := p.services()
	for _, ch := range change.Changed {
		if service := cmp.Or(services[ch.Name], ch.Name); ch.Type == "cluster" && ch.Op == wire.OpUpdated && moved[service] {
			out = append(out, wire.FieldError{Detail: fmt.Sprintf(
				"all proxies get the new endpoints of %s immediately, but the change to cluster %s is rolled out gradually", service, ch.Name,
			)})
		}
	}
	return out
}
