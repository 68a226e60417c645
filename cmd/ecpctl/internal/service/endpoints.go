package service

import (
	"context"
	"encoding/json"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// EndpointsCommand returns the command "ecpctl endpoints".
func EndpointsCommand(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:        "endpoints",
		Aliases:    []string{"endpoint"},
		SuggestFor: []string{"service"},
		Short:      "Manage the endpoints of services",
		Long: `Manage a tenant's endpoints, which are stored as one ClusterLoadAssignment per service. Endpoints
are not part of a revision: changes reach the proxies immediately.`,
		Example: `  ecpctl endpoints list
  ecpctl endpoints put web 10.0.0.1:8080 10.0.0.2:8080`,
	}, endpointsList(env), endpointsGet(env), endpointsPut(env), endpointsHistory(env), endpointsDiff(env), endpointsRollback(env), endpointsDelete(env))
}

func endpointsList(env *cli.Env) *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tenant's services and their endpoint counts",
		Example: `  ecpctl endpoints list
  ecpctl endpoints list -o yaml`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			rows := c.EndpointsOf(cmd.Context())
			if deleted {
				rows = c.DeletedEndpoints(cmd.Context())
			}
			all, err := client.Collect(rows)
			if err == nil && len(all) == 0 && !deleted && env.WantsTable() {
				defer env.Note(`The addresses given to expose are not services; "ecpctl%s sites" lists them.`, env.TenantFlag())
			}
			return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Endpoints) {
				t.Row("SERVICE", "ENDPOINTS", "VERSION", "AT", "BY")
				for _, e := range items {
					t.Row(e.Service, len(addresses(e.Resource)), e.Version, e.At, e.By)
				}
			})
		}),
	}
	env.WithCSV(cmd, endpointsColumns, cli.Computed("endpoints", endpointCount))
	cmd.Flags().BoolVar(&deleted, "deleted", false, "list the services whose endpoints were deleted, and their last known endpoints")
	return cmd
}

func endpointsGet(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "get {SERVICE | HOST}",
		Short: "Show the endpoints of a service or a site",
		Long: `Show the endpoints of a service. HEALTH is the status that the control plane sends to the proxies.
If agents report that Envoy considers some hosts unhealthy, a second table names those proxies.

If no service has the name, show the backends of the site with that hostname or cluster, such as the
addresses given to "ecpctl expose". For these, only "ecpctl sites" has JSON and YAML output.`,
		Example: `  ecpctl endpoints get web
  ecpctl endpoints get web -o yaml`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(serviceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			e, err := c.GetEndpoints(cmd.Context(), args[0])
			if code := client.CodeOf(err); code == wire.CodeEndpointsNotFound || code == wire.CodeInvalidName {
				return showSiteBackends(cmd.Context(), env, c, args[0], err)
			}
			return env.ShowResult(e, err, func(t *cli.Table) {
				for _, text := range cli.MissingNodes(e.Missing) {
					env.Note("warning: %s", text)
				}
				t.Row("ADDRESS", "HEALTH", "WEIGHT", "PRIORITY", "LOCALITY", "SOURCE")
				from := sourcesOf(e)
				for i, at := range addresses(e.Resource) {
					t.Row(at.address, at.health, at.weight, at.priority, at.locality, from[i])
				}
				if len(e.UnhealthyHosts) > 0 {
					t.Line("")
					t.Row("UNHEALTHY HOST", "FLEET", "CLUSTER", "REASON", "SEEN BY")
				}
				for _, h := range e.UnhealthyHosts {
					t.Row(h.Address, h.Fleet, h.Cluster, h.Reason, cli.SeenBy(&h))
				}
			})
		}),
	}
}

// sourcesOf returns the source of each endpoint, in their order; "" for those written by hand.
func sourcesOf(e *wire.Endpoints) map[int]string {
	out, n := map[int]string{}, 0
	for _, p := range e.Parts {
		for range p.Addresses {
			if !p.Aside {
				out[n] = p.Source
				n++
			}
		}
	}
	return out
}

func endpointsPut(env *cli.Env) *cobra.Command {
	var files []string
	var empty bool
	var at wire.Locality
	cmd := &cobra.Command{
		Use:   "put {SERVICE HOST:PORT... | SERVICE --empty | -f FILE}",
		Short: "Replace the endpoints of a service",
		Long: `Replace the endpoints of a service. Specify the addresses, or files with ClusterLoadAssignments
whose cluster_name is the service name. Addresses must be IP addresses, because Envoy does not
resolve host names in EDS. To stop all traffic to the service, use --empty.

--region and --zone apply to all addresses. For several zones, use a file with one locality for each.

If a service discovery source manages the service, use --add to serve these endpoints alongside the
discovered ones, or --instead to override the source until you run "ecpctl endpoints delete".

If the new endpoints are all down while the current ones work, the command retries for a minute, and
then exits with code 4 and writes nothing. In a terminal, it asks instead.`,
		Example: `  ecpctl endpoints put web 10.0.0.1:8080 10.0.0.2:8080
  ecpctl endpoints put web 10.0.0.1:8080 --region eu --zone eu-1a
  ecpctl endpoints put -f endpoints.yaml`,
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(serviceNames)),
	}
	part := addPart(cmd)
	f := &change.Flags{}
	change.AddProbeFlag(cmd, f)
	cmd.Flags().StringArrayVarP(&files, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	cmd.Flags().BoolVar(&empty, "empty", false, "store an empty list, so that proxies stop sending traffic to the service")
	cmd.Flags().BoolVar(&f.Force, "force", false, "store the endpoints even if Envoy would reject them, or if they fail a probe")
	cmd.Flags().StringVar(&at.Region, "region", "", "region of the addresses")
	cmd.Flags().StringVar(&at.Zone, "zone", "", "zone of the addresses")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		p, err := endpointsPlan(env, files, args, empty, at)
		if err != nil {
			return err
		}
		done := &change.Result{Tenant: c.Tenant()}
		err = change.PutEndpoints(cmd.Context(), env, c, f, p.Endpoints, part(), done)
		return cli.ShowWritten(env, done.Endpoints, err)
	})
	return cmd
}

// addPart adds the flags that say what happens to what sources have found.
func addPart(cmd *cobra.Command) func() string {
	add := cmd.Flags().Bool("add", false, "serve these endpoints in addition to those from service discovery")
	instead := cmd.Flags().Bool("instead", false, "serve these endpoints instead of those from service discovery")
	cmd.MarkFlagsMutuallyExclusive("add", "instead")
	return func() string { return map[bool]string{*add: "add", *instead: "instead"}[true] }
}

// endpointsPlan makes a plan of the files, or of a service and its addresses.
func endpointsPlan(env *cli.Env, files, args []string, empty bool, at wire.Locality) (*change.Plan, error) {
	onlyService := len(args) == 1 && len(files) == 0
	if empty && !onlyService {
		return nil, cli.Misuse("--empty needs a service, and accepts no addresses or files")
	}
	if empty && at != (wire.Locality{}) {
		return nil, cli.Misuse("--region and --zone apply only to addresses, and --empty has none")
	}
	if len(files) > 0 {
		if len(args) > 0 {
			return nil, cli.Misuse("specify either files or a service and its addresses, not both")
		}
		if at != (wire.Locality{}) {
			return nil, cli.Misuse("--region and --zone apply only to addresses; with -f, set each locality in the file")
		}
		return change.ReadLivePlan(env, envoyfile.TypeEndpoints, files)
	}
	if len(args) < 2 && !empty {
		return nil, cli.Misuse("specify a service and its addresses, or -f; to remove all endpoints, use --empty, or \"ecpctl endpoints delete\" for an unused service")
	}
	raw, err := newAssignment(args[0], args[1:], at)
	if err != nil {
		return nil, err
	}
	doc := manifest.Document{Raw: raw, Origin: manifest.Generated("endpoints of " + args[0])}
	return &change.Plan{Endpoints: []manifest.Live{{Name: args[0], Document: doc}}}, nil
}

func endpointsDelete(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "delete SERVICE",
		Short: "Delete the endpoints of a service",
		Long: `Delete the endpoints of a service. If a fleet uses the service and no source supplies it, this needs
--force, and leaves an empty list, so that proxies stop sending traffic.`,
		Example: `  ecpctl endpoints delete api
  ecpctl endpoints delete web --force`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(serviceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			d, err := c.DeleteEndpoints(cmd.Context(), args[0], force)
			if err != nil {
				return err
			}
			err = env.ShowDeleted("endpoints of "+args[0], d, nil)
			if d.Warnings != nil {
				env.Warn(*d.Warnings)
			}
			change.NoteRollback(env, "endpoints", args[0], d.RollbackTo)
			return err
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete the endpoints even if an active revision uses them")
	return cmd
}

// newAssignment makes a ClusterLoadAssignment of addresses. It always has a locality and its weight,
// because gRPC rejects endpoints without a locality, and ignores localities without a weight.
func newAssignment(service string, hostPorts []string, locality wire.Locality) (json.RawMessage, error) {
	type object = map[string]any
	hosts := []object{}
	for _, at := range hostPorts {
		host, port, err := net.SplitHostPort(at)
		if err != nil || net.ParseIP(host) == nil {
			return nil, cli.Misuse("%q is not an IP:port address", at)
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil || number == 0 {
			return nil, cli.Misuse("invalid address %q: the port must be between 1 and 65535", at)
		}
		hosts = append(hosts, object{"endpoint": object{
			"address": object{"socket_address": object{"address": host, "port_value": number}},
		}})
	}
	// Beside the endpoints of a source, the weight of a named locality is served as written. The control
	// plane replaces that of an unnamed one.
	weight := 1
	if locality != (wire.Locality{}) {
		weight = len(hosts)
	}
	return json.Marshal(object{
		"@type": envoyfile.TypeEndpoints, "cluster_name": service,
		"endpoints": []object{{"locality": locality, "load_balancing_weight": weight, "lb_endpoints": hosts}},
	})
}

// endpointRow is the row of an endpoint in a table.
type endpointRow struct {
	address, health, weight, priority, locality string
}

// loadAssignment has the fields of a ClusterLoadAssignment that tables show.
type loadAssignment struct {
	Endpoints []struct {
		Priority int `json:"priority"`
		Locality struct {
			Region  string `json:"region"`
			Zone    string `json:"zone"`
			SubZone string `json:"sub_zone"`
		} `json:"locality"`
		LbEndpoints []struct {
			Health   string          `json:"health_status"`
			Weight   json.RawMessage `json:"load_balancing_weight"`
			Endpoint struct {
				Address struct {
					Socket *struct {
						Address string          `json:"address"`
						Port    json.RawMessage `json:"port_value"`
						Name    string          `json:"named_port"`
					} `json:"socket_address"`
					Pipe *struct {
						Path string `json:"path"`
					} `json:"pipe"`
				} `json:"address"`
			} `json:"endpoint"`
		} `json:"lb_endpoints"`
	} `json:"endpoints"`
}

// addresses returns the endpoints of a ClusterLoadAssignment in JSON. It leaves out
// fields that have another type.
func addresses(raw json.RawMessage) []endpointRow {
	var l loadAssignment
	if err := json.Unmarshal(raw, &l); err != nil {
		return nil
	}
	var rows []endpointRow
	for _, group := range l.Endpoints {
		locality := strings.TrimRight(group.Locality.Region+"/"+group.Locality.Zone+"/"+group.Locality.SubZone, "/")
		for _, e := range group.LbEndpoints {
			row := endpointRow{
				address: "?", health: e.Health, weight: string(e.Weight),
				priority: strconv.Itoa(group.Priority), locality: locality,
			}
			at := e.Endpoint.Address
			switch {
			case at.Socket != nil:
				row.address = net.JoinHostPort(at.Socket.Address, string(at.Socket.Port)+at.Socket.Name)
			case at.Pipe != nil:
				row.address = at.Pipe.Path
			}
			rows = append(rows, row)
		}
	}
	return rows
}

func serviceNames(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.EndpointsOf(ctx), func(x wire.Endpoints) string { return x.Service })
}
