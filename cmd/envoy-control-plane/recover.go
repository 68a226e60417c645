package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

const recoverHelp = `Disaster recovery: replace the cluster membership on a stopped surviving node
after a majority of the voters is permanently lost. Without --yes, this is a dry
run.

Every entry in the surviving node's Raft log is treated as committed. Data that
only the lost nodes had cannot be recovered. If several nodes survive, compare
their data directories with "envoy-control-plane doctor" and choose the one with
the newest data. The recovered cluster gets a new epoch (an id that changes with
each recovery) and rejects nodes with data from before the recovery, so move their
data directories aside. Nodes with empty data directories join the recovered
cluster and become voters.

Specify each voter as <node id>=<host>:<raft port>. One voter, the surviving node
itself, is enough. Another surviving node can also be a voter if its data ends at
the same Raft index and term. Specify it as <node id>/<incarnation>=..., where the
incarnation is the id of its data directory, which the doctor command shows. Then
run the same command on that node with the --recovery value that the first run
prints.

For a drill or a staging system, recover a copy of a data directory with --trial.
The copy then gets a cluster id of its own, so it cannot stop the original cluster.
Use --trial only on copies, which proxies and agents must not reach: they would
accept the copy's configuration.

Without --trial, nodes that were down during the recovery refuse writes and proxies
once they learn of it, and so can a cluster that has restarted since. Back them up
first. If only a copy was recovered, then run this command with --ignore on one of
them, which may be running; all of them resume. A cluster that has kept its quorum
since the recovery ignores it automatically.`

// recoverCommand makes a new cluster of the data of a surviving node.
func recoverCommand() *cobra.Command {
	var dir, token, ignore string
	var voters []string
	var yes, trial bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover the cluster from a surviving node after a permanent loss of quorum",
		Long:  recoverHelp,
		Example: `  envoy-control-plane recover --data-dir /var/lib/ecp --voters cp-0=cp-0.example.com:7000
  envoy-control-plane recover --data-dir /var/lib/ecp --voters cp-0=cp-0.example.com:7000 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("ignore") {
				if len(voters) > 0 || token != "" || trial {
					return config.UsageError{Err: errors.New("--ignore cannot be combined with --voters, --recovery or --trial")}
				}
				return ignoreRecovery(cmd.OutOrStdout(), dir, ignore, yes)
			}
			parsed, err := cluster.ParseVoters(voters)
			if err != nil {
				return config.UsageError{Err: fmt.Errorf("--voters: %w", err)}
			}
			plan := cluster.PlanRecovery
			if trial {
				plan = cluster.PlanTrialRecovery
			}
			r, err := plan(dir, parsed, token)
			if err != nil {
				return err
			}
			err = writeRecovery(cmd.OutOrStdout(), r, yes)
			if err != nil || !yes {
				return err
			}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
			if err := r.Do(log); err != nil {
				return err
			}
			return writeRecovered(cmd.OutOrStdout(), r)
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", cmp.Or(os.Getenv("DATA_DIR"), "./data"), "data directory of the surviving node, "+
		"which must be stopped [DATA_DIR]")
	cmd.Flags().StringSliceVar(&voters, "voters", nil, "voters of the recovered cluster, comma-separated")
	cmd.Flags().StringVar(&token, "recovery", "", "when recovering several voters, the value that this command printed on the first voter")
	cmd.Flags().StringVar(&ignore, "ignore", "", "instead of recovering, declare that the recovery with this id was only a trial, "+
		"so that the original cluster resumes")
	cmd.Flags().BoolVar(&trial, "trial", false, "give the recovered data a cluster id of its own; only for copies, which proxies must not reach")
	cmd.Flags().BoolVar(&yes, "yes", false, "perform the recovery; without this flag nothing is changed")
	return cmd
}

// ignoreRecovery lets a fenced node and its cluster resume.
func ignoreRecovery(out io.Writer, dir, recovery string, yes bool) error {
	if err := cluster.IgnoreRecovery(dir, recovery, !yes); err != nil {
		return err
	}
	if !yes {
		_, err := fmt.Fprintf(out, "The original cluster would resume, without the changes made since recovery %s.\n"+
			"Nothing was changed. Stop the recovered cluster, unless no proxy or client can reach it.\nThen add: --yes\n", recovery)
		return err
	}
	_, err := fmt.Fprintf(out, "ignored: %s\nThe node resumes within seconds, or at its next start, and tells the other nodes.\n"+
		"Stop the recovered cluster now: while it runs, it accepts writes and keeps its proxies.\n", recovery)
	return err
}

// writeRecovery prints what the recovery changes.
func writeRecovery(out io.Writer, r *cluster.Recovery, yes bool) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	line := func(name, format string, args ...any) { fmt.Fprintf(w, name+"\t"+format+"\n", args...) }
	line("data directory", "%s", r.Dir)
	line("node", "%s", r.ServerID())
	line("cluster", "%s", r.Identity.ClusterId)
	if r.Unfinished {
		line("recovery", "%s has begun and was not completed: it is completed now", r.ID)
	} else {
		if r.Trial {
			line("new cluster", "%s", r.ID)
		}
		line("epoch", "%s becomes %s", r.Epoch(), r.ID)
		line("data ends at", "index %d, term %d", r.LastIndex, r.LastTerm)
		if r.LastIndex > r.Committed {
			line("uncommitted", "entries %d to %d may be uncommitted: they count as committed", r.Committed+1, r.LastIndex)
		}
		for _, m := range members(r.Members()) {
			line("old member", "%s", m)
		}
		for _, m := range members(r.NewMembers()) {
			line("new member", "%s", m)
		}
		for _, warning := range r.Warnings {
			line("warning", "%s", warning)
		}
	}
	check := "Check with envoy-control-plane doctor that no other survivor has newer data, and that the lost nodes are down."
	if r.Trial {
		line("warning", "--trial is only for copies, which proxies and agents must not reach: they would accept the copy's configuration")
		check = "Check that this data directory is a copy."
	} else {
		line("note", "if this is a copy, as in a drill, run recover with --trial before you start it, or it can stop the original cluster")
	}
	err := w.Flush()
	if !yes {
		_, more := fmt.Fprintf(out, "\nNothing was changed. %s\nThen add: %s\n", check, strings.TrimSpace("--yes "+repeatFlags(r)))
		err = errors.Join(err, more)
	}
	return err
}

// repeatFlags returns the flags with which another run makes the same recovery.
func repeatFlags(r *cluster.Recovery) string {
	if r.Unfinished {
		return ""
	}
	return "--recovery " + r.Token
}

// writeRecovered prints the next steps.
func writeRecovered(out io.Writer, r *cluster.Recovery) error {
	_, err := fmt.Fprintf(out, "\nrecovered: %s\n", r.ID)
	if len(r.Voters) > 1 {
		_, more := fmt.Fprintf(out, "Next: run the same command on the other voters, with %s; then start them all.\n", repeatFlags(r))
		err = errors.Join(err, more)
	}
	if r.Trial {
		_, more := fmt.Fprintln(out, `Give the copy its own addresses, remove the original's --join, --database-url and --backup-to from its settings, and start it.
Leave the nodes of the original cluster as they are.`)
		return errors.Join(err, more)
	}
	_, more := fmt.Fprintln(out, `Start the node as usual. Move the data directories of all other nodes aside: these nodes then join as new ones and are promoted.
A node that returns with its old data directory refuses writes and proxies once it learns of the recovery.`)
	return errors.Join(err, more)
}
