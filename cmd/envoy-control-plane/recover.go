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

// recoverCommand makes a new cluster of the data of a surviving node.
func recoverCommand() *cobra.Command {
	var dir, token, ignore string
	var voters []string
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover the cluster from a surviving node after a permanent loss of quorum",
		Long: `Disaster recovery: replace the cluster membership on a stopped surviving node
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

Nodes that were down during the recovery refuse writes and proxies once they learn
of it. If the recovery was only a trial, run this command with --ignore on one of
them, which may be running; all of them then resume. A cluster that kept its quorum
during a trial on a copy of a data directory ignores the trial automatically.`,
		Example: `  envoy-control-plane recover --data-dir /var/lib/ecp --voters cp-0=cp-0.example.com:7000
  envoy-control-plane recover --data-dir /var/lib/ecp --voters cp-0=cp-0.example.com:7000 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("ignore") {
				if len(voters) > 0 || token != "" {
					return config.UsageError{Err: errors.New("--ignore cannot be combined with --voters or --recovery")}
				}
				return ignoreRecovery(cmd.OutOrStdout(), dir, ignore, yes)
			}
			parsed, err := cluster.ParseVoters(voters)
			if err != nil {
				return config.UsageError{Err: fmt.Errorf("--voters: %w", err)}
			}
			r, err := cluster.PlanRecovery(dir, parsed, token)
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
	err := w.Flush()
	if !yes {
		_, more := fmt.Fprintf(out, "\nNothing was changed. Check with envoy-control-plane doctor that no other survivor has newer data, and that the lost nodes are down.\nThen add: %s\n",
			strings.TrimSpace("--yes "+repeatFlags(r)))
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
	_, more := fmt.Fprintln(out, `Start the node as usual. Move the data directories of all other nodes aside: these nodes then join as new ones and are promoted.
A node that returns with its old data directory refuses writes and proxies once it learns of the recovery.`)
	return errors.Join(err, more)
}
