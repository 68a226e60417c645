package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/advice"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// BackupCommand returns the command "ecpctl backup".
func BackupCommand(env *cli.Env) *cobra.Command {
	var minIndex uint64
	var verify, force bool
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the cluster state to a file",
		Long: `Download a consistent snapshot of the whole state from any control plane node and verify its
checksum. The file is only created once the download is complete. Secrets remain encrypted in the
backup. An existing file is only overwritten with --force.

The backup includes all acknowledged writes. If no quorum confirms that within --timeout, the command
saves the node's local state and exits with 3; with --strong, it saves nothing.`,
		Example: `  ecpctl backup monday.snapshot --verify
  ecpctl backup before.snapshot --min-index 4711`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFiles,
	}
	cmd.Flags().Uint64Var(&minIndex, "min-index", 0, "wait until the control plane node has applied this Raft log index")
	cmd.Flags().BoolVar(&verify, "verify", false, "upload the backup to the control plane to validate its contents")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if _, err := os.Lstat(args[0]); err == nil && !force {
			return fmt.Errorf("%s already exists; use --force to overwrite it", args[0])
		}
		var b *client.Backup
		var unconfirmed error
		err := saveFile(args[0], func(f *os.File) (err error) {
			b, err = confirmedBackup(cmd.Context(), env.ClientOptions(), minIndex, f)
			if err == nil || env.ClientOptions().Strong || !mayLackQuorum(cmd.Context(), err) {
				return err
			}
			unconfirmed = err
			b, err = c.Backup(cmd.Context(), minIndex, f)
			return err
		})
		if err == nil && verify {
			err = verifyBackup(cmd.Context(), c, b, args[0])
		}
		if err != nil {
			return fmt.Errorf("back up: %w", err)
		}
		b.Stale = unconfirmed != nil
		err = env.Show(b, func(t *cli.Table) {
			t.Line("%s: %d bytes, SHA-256 %s", args[0], b.Bytes, cli.Clean(b.SHA256))
			t.Line("cluster %s, epoch %s, index %d, term %d", cli.Clean(b.Cluster), cli.Clean(b.Epoch), b.Index, b.Term)
		})
		if err != nil || unconfirmed == nil {
			return err
		}
		env.Note("warning: %s has a node's local state and may lack acknowledged writes, because no quorum confirmed it: %s",
			args[0], cli.Clean(unconfirmed.Error()))
		return &cli.ExitError{Code: cli.ExitUnconfirmed}
	})
	return cmd
}

// confirmedBackup downloads a backup that has all acknowledged writes, and at least minIndex.
func confirmedBackup(ctx context.Context, o client.Options, minIndex uint64, to *os.File) (*client.Backup, error) {
	download := func(strong bool) (*client.Backup, error) {
		o.Strong = strong
		c, err := client.New(o)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return c.Backup(ctx, minIndex, to)
	}
	b, err := download(true)
	if err == nil && b.Index < minIndex { // a strong read does not wait for an index
		return download(false)
	}
	return b, err
}

// mayLackQuorum reports whether a local read could succeed where a strong one has failed. That includes
// connection errors, since the last server that was tried may be one of the lost nodes.
func mayLackQuorum(ctx context.Context, err error) bool {
	code := client.CodeOf(err)
	denied := code == wire.CodeUnauthenticated || code == wire.CodeForbidden
	return ctx.Err() == nil && !denied
}

// saveFile calls write with a temporary file, syncs and closes the file, and renames it to path.
func saveFile(path string, write func(*os.File) error) error {
	f, err := atomicfile.CreateTemp(path, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := write(f); err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return atomicfile.Rename(f.Name(), path)
}

// verifyBackup lets a node read the file. That node may have other keys than the node that made the backup: only the
// content is checked.
func verifyBackup(ctx context.Context, c *client.Client, b *client.Backup, path string) error {
	open := func() (io.ReadCloser, error) { return os.Open(path) }
	tried, err := c.Restore(ctx, open, client.RestoreOptions{FromCluster: b.Cluster, DryRun: true, Force: true})
	if err == nil && tried.SHA256 != b.SHA256 {
		err = fmt.Errorf("checksum mismatch: the file's SHA-256 is %s, expected %s", tried.SHA256, b.SHA256)
	}
	if err != nil {
		return fmt.Errorf("verify %s: %w", path, err)
	}
	return nil
}

// RestoreCommand returns the command "ecpctl restore".
func RestoreCommand(env *cli.Env) *cobra.Command {
	var o client.RestoreOptions
	var yes bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a running cluster from a backup",
		Long: `Replace all tenants, fleets, endpoints and secrets with those in the backup, atomically on all
nodes. Proxies stay connected and receive the differences. All changes made since the backup are
reverted, but remain in the archive's history. To bootstrap a new cluster from a backup, start one
of its nodes with --restore instead.

Unless backups are turned off, the node first backs up the current state. If that fails, the restore
continues with a warning.

A deleted tenant comes back with its tokens and role bindings, except those that were revoked,
replaced or narrowed after the backup. A deleted fleet loses its own, and both lose their
agents. The output lists them.

Nodes that have an encryption key for secrets use it to sign their backups. They reject a backup
without a valid signature, because it may have been tampered with, unless you use --force.`,
		Example: `  ecpctl restore monday.snapshot --dry-run
  ecpctl restore monday.snapshot --yes
  ecpctl restore of-another-cluster.snapshot --from-cluster b61a07a7985d670e --yes`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFiles,
	}
	cmd.Flags().StringVar(&o.FromCluster, "from-cluster", "", "ID of the cluster that created the backup, if it is a different cluster")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "verify and describe the backup without restoring it")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the restore")
	cmd.Flags().BoolVar(&o.Force, "force", false, "accept a backup that is not signed with one of the control plane's keys, or whose secrets it cannot decrypt")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if o.DryRun == yes {
			return cli.Misuse("specify either --dry-run or --yes")
		}
		if info, err := os.Stat(args[0]); err != nil {
			return err
		} else if !info.Mode().IsRegular() {
			return errors.New(args[0] + " is not a regular file")
		}
		done, err := c.Restore(cmd.Context(), func() (io.ReadCloser, error) { return os.Open(args[0]) }, o)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		return env.Show(done, func(t *cli.Table) {
			t.Line("backup of cluster %s, epoch %s, index %d", cli.Clean(done.From.Cluster), cli.Clean(done.From.Epoch), done.From.Index)
			if done.Warning != "" {
				t.Line("warning: %s", cli.Clean(done.Warning))
			}
			for _, f := range *cmp.Or(done.Paused, &[]wire.PausedFleet{}) {
				t.Line("warning: %s", cli.Clean(advice.PausedFleet(f)))
			}
			for _, ca := range *cmp.Or(done.LostCAs, &[]string{}) {
				t.Line("warning: the restore destroys the local CA %s, which the backup lacks; "+
					"only a later backup can bring its root back", cli.Clean(ca))
			}
			for _, g := range *cmp.Or(done.Grants, &[]wire.RestoredGrant{}) {
				t.Line("%s", cli.Clean(advice.RestoredGrant(g)))
			}
			for _, lost := range *cmp.Or(done.LostAgents, &[]wire.LostAgents{}) {
				t.Line("warning: %s", cli.Clean(advice.LostAgents(lost)))
			}
			if done.SavedTo != "" {
				t.Line("saved the previous state to %s", cli.Clean(done.SavedTo))
			}
			if o.DryRun {
				t.Line("it can be restored; nothing was changed")
			} else {
				t.Line("restored at index %d, epoch %s", done.Index, cli.Clean(done.Epoch))
			}
		})
	})
	return cmd
}
