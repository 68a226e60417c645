package admin

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// ClusterCommand returns the command "ecpctl cluster".
func ClusterCommand(env *cli.Env) *cobra.Command {
	show := env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		return showCluster(cmd.Context(), env, c)
	})
	cmd := &cobra.Command{
		Use:        "cluster",
		Aliases:    []string{"nodes", "node"},
		SuggestFor: []string{"cluster-info"},
		Short:      "Show and manage the control plane's nodes",
		Example: `  ecpctl cluster
  ecpctl cluster transfer cp-1
  ecpctl cluster drain cp-2 --wait
  ecpctl cluster remove cp-4
  ecpctl cluster read-only on -m "moving the database"`,
		Args: cli.NoArguments,
		RunE: show,
	}
	env.WithCSV(cmd, nodeColumns)
	cmd.AddCommand(
		env.WithCSV(&cobra.Command{
			Use:     "list",
			Aliases: []string{"status"},
			Short:   "Show the status of the nodes and the archive",
			Example: `  ecpctl cluster list
  ecpctl cluster list -o json`,
			Args: cli.NoArguments,
			RunE: show,
		}, nodeColumns),
		clusterGet(env),
		clusterTransfer(env),
		clusterRemove(env),
		clusterDrain(env),
		clusterUndrain(env),
		clusterDemote(env),
		clusterPromote(env),
		clusterReadOnly(env),
		clusterFinalize(env),
		clusterRewindTime(env),
		clusterKeys(env),
		clusterProfile(env),
	)
	return cmd
}

func showCluster(ctx context.Context, env *cli.Env, c *client.Client) error {
	cl, err := c.Cluster(ctx)
	if err == nil && env.WantsCSV() {
		if hasRegions(cl.Nodes) {
			env.SetCSVColumns(nodeColumns + " region")
		}
		return env.WriteCSV(cl.Nodes)
	}
	return env.ShowResult(cl, err, func(t *cli.Table) {
		t.Line("cluster %s, leader %s, term %d, index %d", cli.Clean(cl.ID), cli.Clean(cmp.Or(cl.Leader, "unknown")), cl.Term, cl.Index)
		if cl.Plan != "" {
			t.Line("membership: %s", cli.Clean(cl.Plan))
		}
		t.Line("archive %s", archiveLine(cl.Archive))
		if cl.Backup != nil {
			t.Line("backups %s", backupLine(*cl.Backup))
		} else if leader := nodeIn(cl, cl.Leader); leader != nil && leader.SupportedLevel > 0 { // only the leader knows
			t.Line("backups off: to schedule them, change --backup-to on all nodes")
		}
		t.Line("feature level %d", cl.FeatureLevel)
		if cl.ReadOnly != nil {
			t.Line("%s", readOnly(*cl.ReadOnly))
		}
		t.Line("")
		nodeRows(t, cl.Nodes...)
		if cl.Leader != "" {
			upgradeLines(ctx, t, c)
		}
	})
}

// hasRegions reports whether the output has a column for regions. It is the last one, and is absent
// without regions, because scripts count the columns.
func hasRegions(nodes []wire.Node) bool {
	return slices.ContainsFunc(nodes, func(n wire.Node) bool { return n.Region != "" })
}

func nodeRows(t *cli.Table, nodes ...wire.Node) {
	withRegions := hasRegions(nodes)
	row := func(region string, cells ...any) {
		if withRegions {
			cells = append(cells, region)
		}
		t.Row(cells...)
	}
	t.Optional("REGION", "STREAMS", "BUILD", "EXPIRES", "ZONE", "APPLIED", "SUPPORTS")
	row("REGION", "NODE", "ROLE", "LEADER", "HEALTH", "APPLIED", "STREAMS", "ADDRESS", "ZONE", "BUILD", "SUPPORTS", "EXPIRES")
	for _, n := range nodes {
		row(n.Region, n.ID, n.Role, leaderMark(n), nodeHealth(n), n.Applied, n.Streams, n.Address, n.Zone,
			n.Build, n.SupportedLevel, n.CertificateExpiry)
	}
	for _, n := range nodes {
		if n.Problem != "" {
			t.Line("problem: %s: %s", n.ID, cli.Clean(n.Problem))
		}
		if n.Warning != "" {
			t.Line("warning: %s: %s", n.ID, cli.Clean(n.Warning))
		}
	}
}

func clusterGet(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "get NODE",
		Short:             "Show the status of a node",
		Example:           `  ecpctl cluster get cp-1`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			cl, err := c.Cluster(cmd.Context())
			if err != nil {
				return err
			}
			return cli.ShowNamed(env, "control plane node", args, cl.Nodes, nil, func(n wire.Node) string { return n.ID }, nodeRows)
		}),
	}
}

func archiveLine(s wire.ArchiveStatus) string {
	if s.State == wire.ArchiveOff {
		return s.State
	}
	return fmt.Sprintf("%s, %d of %s, %d bytes waiting%s",
		cli.Clean(s.State), s.ArchivedSeq, cli.Plural(s.LastSeq, "event"), s.OutboxBytes, cli.Prefixed(": ", s.Reason))
}

func backupLine(s wire.BackupStatus) string {
	last := "none yet"
	if s.Last != nil {
		last = fmt.Sprintf("last %s, index %d, %d bytes", s.Last.At.UTC().Format(time.RFC3339), s.Last.Index, s.Last.Bytes)
	}
	return fmt.Sprintf("%s, to %s, %s%s", cli.Clean(s.State), cli.Clean(s.Target), last, cli.Prefixed(": ", s.Reason))
}

func leaderMark(n wire.Node) string {
	switch {
	case n.Leader:
		return "leader"
	case n.PreferLeader:
		return "preferred"
	}
	return ""
}

func nodeHealth(n wire.Node) string {
	if n.Healthy && n.Draining {
		return "draining"
	}
	if n.Healthy {
		return "healthy"
	}
	word := "unhealthy"
	if n.Stale {
		word = "stale"
	}
	return word + cli.Prefixed(": ", n.Reason)
}

func clusterTransfer(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Transfer Raft leadership to the given node, or to any other node",
		Example: `  ecpctl cluster transfer
  ecpctl cluster transfer cp-1`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			to := ""
			if len(args) == 1 {
				to = args[0]
			}
			done, err := c.TransferLeader(cmd.Context(), to)
			return env.ShowResult(done, err, func(t *cli.Table) { t.Line("the leader is %s", cli.Clean(cmp.Or(done.Leader, "not known yet"))) })
		}),
	}
}

func clusterRemove(env *cli.Env) *cobra.Command {
	dry := false
	cmd := &cobra.Command{
		Use:     "remove NODE",
		Aliases: []string{"delete"},
		Short:   "Permanently remove a control plane node from the cluster",
		Long: `Permanently remove a node from the cluster. Before you scale a cluster down, remove the nodes one at
a time. The request is rejected if the remaining voters would not have a quorum. The removed node
reports not ready and hands its xDS streams over to the other nodes. It cannot rejoin, even after a
restart, until its data directory is emptied. Do not remove a node that is only stopped
temporarily, or one that you are replacing with a node of the same name.

The command warns about proxies whose bootstrap lists only the node being removed. They keep their
configuration but stop receiving updates.`,
		Example: `  ecpctl cluster remove cp-0 --dry-run
  ecpctl cluster remove cp-4`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
	}
	cmd.Flags().BoolVar(&dry, "dry-run", false, "show the warnings without removing the node")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		remove := c.RemoveNode
		if dry {
			remove = c.TryRemoveNode
		}
		done, err := remove(cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("remove node %s: %w", args[0], err)
		}
		if done.Warnings != nil {
			env.Warn(*done.Warnings)
		}
		return env.Show(done, func(t *cli.Table) {
			if dry {
				t.Line("node %s would be removed", cli.Clean(done.Node))
			} else {
				t.Line("node %s removed", cli.Clean(done.Node))
			}
		})
	})
	return cmd
}

func clusterDrain(env *cli.Env) *cobra.Command {
	var within time.Duration
	var wait cli.Wait
	cmd := &cobra.Command{
		Use:        "drain NODE",
		SuggestFor: []string{"cordon"},
		Short:      "Move a control plane node's xDS streams to the other nodes",
		Long: `Make a node reject new xDS streams and move its existing streams to the other nodes at an even rate.
The node reports not ready but still serves API requests. If it is the leader, another node takes
over. The node keeps draining until it restarts or you run "ecpctl cluster undrain".`,
		Example: `  ecpctl cluster drain cp-2
  ecpctl cluster drain cp-2 --within 1m --wait`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
	}
	cmd.Flags().DurationVar(&within, "within", 0, "period over which to close the streams (default: the node's --drain-time)")
	wait.AddBoolean(cmd, "the node has no streams")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if within < 0 {
			return cli.Misuse("--within must not be negative")
		}
		if cl, err := c.Cluster(cmd.Context()); err == nil && !slices.ContainsFunc(cl.Nodes, func(n wire.Node) bool {
			return n.ID != args[0] && n.Healthy && !n.Draining
		}) {
			env.Note("warning: no other node accepts xDS streams; the proxies keep their configuration but receive no updates until you run \"ecpctl cluster undrain\"")
		}
		done, err := c.DrainNode(cmd.Context(), args[0], within)
		if err != nil {
			return fmt.Errorf("drain node %s: %w", args[0], err)
		}
		if wait.On {
			if err := awaitNoStreams(cmd.Context(), c, args[0], wait.Limit); err != nil {
				return err
			}
		}
		return env.Show(done, func(t *cli.Table) {
			if wait.On {
				t.Line("node %s has no streams", cli.Clean(done.Node))
			} else {
				t.Line("node %s is draining", cli.Clean(done.Node))
			}
		})
	})
	return cmd
}

// awaitNoStreams waits until a node has no streams. A limit of 0 means no timeout.
func awaitNoStreams(ctx context.Context, c *client.Client, node string, limit time.Duration) error {
	for until := time.Now().Add(limit); ; {
		cl, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		if n := nodeIn(cl, node); n != nil && n.Draining && n.Streams == 0 {
			return nil
		}
		if limit > 0 && time.Now().After(until) {
			return &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf("node %s has not drained after %s; it keeps draining", node, limit)}
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func clusterUndrain(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "undrain NODE",
		SuggestFor:        []string{"uncordon"},
		Short:             "Let a drained control plane node accept xDS streams again",
		Example:           `  ecpctl cluster undrain cp-2`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			done, err := c.UndrainNode(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("undrain node %s: %w", args[0], err)
			}
			return env.Show(done, func(t *cli.Table) { t.Line("node %s accepts streams again", cli.Clean(done.Node)) })
		}),
	}
}

// defaultWait is the duration of demote's --wait without a value.
const defaultWait = "30s"

// demotion has the flags of demote.
type demotion struct {
	ignoreMissing bool
	ifRunning     bool
	wait          cli.Wait
}

func clusterDemote(env *cli.Env) *cobra.Command {
	d := &demotion{}
	cmd := &cobra.Command{
		Use:   "demote NODE...",
		Short: "Demote nodes to Raft non-voters",
		Long: `Demote nodes to Raft non-voters. Other nodes, if available, become voters in their place, and the
demoted nodes keep serving. Voters change one at a time, and only while the remaining voters have a
quorum. A node stays demoted until you run "ecpctl cluster promote" or the node restarts; after a
restart, its --voter flag applies again. Unreachable non-voters are skipped. With --if-running, the
command does nothing and exits with code 0 if no node is reachable.`,
		Example: `  ecpctl cluster demote cp-3 cp-4 --wait
  ecpctl cluster demote cp-3 cp-4 --ignore-not-found --wait=1m`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(cli.AllArgs, env.Remote(nodeIDs)),
	}
	cmd.Flags().BoolVar(&d.ignoreMissing, "ignore-not-found", false, "skip nodes that are not in the cluster")
	cmd.Flags().BoolVar(&d.ifRunning, "if-running", os.Getenv("ECP_IF_RUNNING") != "", "do nothing if no node is reachable (also enabled by setting ECP_IF_RUNNING)")
	d.wait.AddTimed(cmd, "the nodes are non-voters", defaultWait)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := cli.MisplacedWait(cmd, args[1:]); err != nil {
			return err
		}
		return demote(cmd.Context(), env, c, d, args)
	})
	return cmd
}

func demote(ctx context.Context, env *cli.Env, c *client.Client, d *demotion, names []string) error {
	cl, err := c.Cluster(ctx)
	if d.ifRunning && cli.IsUnreachable(err) {
		env.Note("no node is reachable, so there is nothing to demote: %s", cli.Clean(err.Error()))
		return nil
	}
	if err != nil {
		return err
	}
	told := []wire.NodeVoting{}
	for _, name := range names {
		n := nodeIn(cl, name)
		if n == nil && d.ignoreMissing || n != nil && n.Role == wire.RoleNonvoter && !n.Healthy {
			continue
		}
		done, err := c.DemoteNode(ctx, name)
		if err != nil {
			return fmt.Errorf("demote node %s: %w", name, err)
		}
		told = append(told, *done)
	}
	if d.wait.On {
		if err := awaitNoVotes(ctx, c, told, d.wait.Limit); err != nil {
			return err
		}
	}
	return env.Show(told, func(t *cli.Table) {
		for _, n := range told {
			t.Line("node %s gives up its vote", cli.Clean(n.Node))
		}
		if len(told) == 0 {
			t.Line("no node to demote")
		}
	})
}

// awaitNoVotes waits until none of the nodes is a voter.
func awaitNoVotes(ctx context.Context, c *client.Client, nodes []wire.NodeVoting, wait time.Duration) error {
	for until := time.Now().Add(wait); ; {
		cl, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		voting := ""
		for _, told := range nodes {
			if n := nodeIn(cl, told.Node); n != nil && n.Role == wire.RoleVoter {
				voting = n.ID
			}
		}
		switch {
		case voting == "":
			return nil
		case time.Now().After(until):
			return &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf("node %s is still a voter after %s: %s", voting, wait, cli.Clean(cl.Plan))}
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func nodeIn(cl *wire.Cluster, id string) *wire.Node {
	for i := range cl.Nodes {
		if cl.Nodes[i].ID == id {
			return &cl.Nodes[i]
		}
	}
	return nil
}

func clusterPromote(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "promote NODE",
		Short: "Allow a demoted node to become a Raft voter again",
		Long: `Undo "ecpctl cluster demote". The node becomes a voter when the cluster needs another voter. The
number of voters is odd and at most five.`,
		Example:           `  ecpctl cluster promote cp-3`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(nodeIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			done, err := c.UndemoteNode(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("promote node %s: %w", args[0], err)
			}
			return env.Show(done, func(t *cli.Table) { t.Line("node %s may vote again", cli.Clean(done.Node)) })
		}),
	}
}

func clusterReadOnly(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "read-only",
		Short: "Show or set the cluster's read-only mode",
		Long: `In read-only mode, every node rejects changes to tenants, fleets, resources, endpoints and secrets,
and refuses to delete proxies. Everything else keeps working: serving and tracking proxies, dry
runs, the archive and membership changes. The "on" subcommand prints the Raft log index at which the
mode takes effect. Without "on" or "off", the command shows the current mode.`,
		Example: `  ecpctl cluster read-only
  ecpctl cluster read-only on -m "moving the database"
  ecpctl cluster read-only off`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			is, err := c.ReadOnly(cmd.Context())
			return env.ShowResult(is, err, func(t *cli.Table) { t.Line("%s", readOnly(*is)) })
		}),
	}
	cmd.AddCommand(
		setReadOnly(env, true, "on", "Reject writes to tenant data", `  ecpctl cluster read-only on -m "moving the database"`),
		setReadOnly(env, false, "off", "Allow writes again", `  ecpctl cluster read-only off`),
	)
	return cmd
}

func setReadOnly(env *cli.Env, on bool, use, short, example string) *cobra.Command {
	in := wire.ReadOnlySet{ReadOnly: on}
	cmd := &cobra.Command{
		Use: use, Short: short, Example: example, Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			is, err := c.SetReadOnly(cmd.Context(), in)
			return env.ShowResult(is, err, func(t *cli.Table) { t.Line("%s", readOnly(*is)) })
		}),
	}
	cmd.Flags().StringVarP(&in.Message, "message", "m", "", "reason for read-only mode, shown with every rejected write")
	return cmd
}

// readOnly describes the mode in one line.
func readOnly(r wire.ReadOnly) string {
	if !r.ReadOnly {
		return "writes are allowed"
	}
	line := "read-only"
	if r.Since != nil {
		line += " since " + cli.FormatTime(*r.Since)
	}
	return fmt.Sprintf("%s%s%s (index %d)", line, cli.Prefixed(" by ", r.By), cli.Prefixed(": ", r.Message), r.Index)
}

func clusterFinalize(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "finalize",
		Short: "Finalize an upgrade by raising the cluster's feature level",
		Long: `Raise the cluster's feature level to the level that the nodes' binaries support. Until then you can
downgrade to the previous binary; afterwards that binary refuses to start. The request is rejected
if any node is unreachable or does not support the new level, and the error lists those nodes.`,
		Example: `  ecpctl cluster finalize`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			done, err := c.Finalize(cmd.Context())
			if err == nil {
				defer env.NoteRetranslations(cmd.Context(), c)
			}
			return env.ShowResult(done, err, func(t *cli.Table) { t.Line("feature level %d (index %d)", done.FeatureLevel, done.Index) })
		}),
	}
}

func nodeIDs(ctx context.Context, c *client.Client, _ cli.PartialLine) (values []string, err error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range cluster.Nodes {
		values = append(values, cli.Candidate(n.ID, ""))
	}
	return values, nil
}
