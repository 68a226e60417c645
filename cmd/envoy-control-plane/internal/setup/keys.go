package setup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
)

// KeysCommand returns the keys command.
func KeysCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Rotate the cluster's CAs and keys",
		Long: `Replace the node CA, the proxy CA, the JWT secret, the gossip key and the secrets key
of a cluster that was set up with init and join. Proxies keep serving throughout.`,
		Example: `  sudo envoy-control-plane keys new > next.keys
  sudo envoy-control-plane keys rotate next.keys`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(keysNewCommand(), keysRotateCommand())
	return cmd
}

func keysNewCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "new",
		Short: "Print a new set of CAs and keys",
		Long: `Print new CAs and keys for this node's cluster, without changing anything. Run this
once, on any node, and pass the output to "keys rotate" on every node. Keep the
output secret: after the rotation, it gives full access to the cluster.`,
		Example: `  sudo envoy-control-plane keys new > next.keys`,
		Args:    cobra.NoArgs,
	}
	m := newMachine(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		m.out = cmd.ErrOrStderr()
		return m.newKeys(cmd.OutOrStdout())
	}
	return cmd
}

func (m *machine) newKeys(to io.Writer) error {
	c, err := m.loadForRotation()
	if err != nil {
		return err
	}
	raw, err := rotation.New(cluster.StoredIdentity(c.DataDir).GetClusterId(), c.Identity.CAs.Current())
	if err != nil {
		return err
	}
	// A shell creates the file with the user's umask, which usually lets everyone read it.
	if f, ok := to.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			_ = f.Chmod(0o600) // some file systems have no modes
		}
	}
	if _, err := to.Write(raw); err != nil {
		return err
	}
	m.sayf("Nothing was changed on this machine. Keep these keys secret. Run this on each node in turn, in three rounds:\n  %s",
		m.command("keys rotate FILE"))
	return nil
}

func keysRotateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rotate FILE",
		Short: "Take this node's next step towards a new set of keys",
		Long: `Take this node's next step towards the keys from "keys new", restart the node, and
wait until it is healthy. If FILE is -, the keys are read from standard input. Run
the command on each node in turn, in three rounds:

  1. Trust   The node also accepts the new keys.
  2. Sign    The node uses the new keys, once all nodes and agents trust them.
  3. Retire  The node moves the old keys to the directory "retired", once nothing
             needs them. The command prints a new admin token.

A node that is ahead of another one does nothing, so a round can be repeated after
any failure. "ecpctl cluster keys" shows the progress.

With --dir or --no-start, restart the node yourself after each step.`,
		Example: `  sudo envoy-control-plane keys rotate next.keys`,
		Args:    cobra.ExactArgs(1),
	}
	r := &rotator{machine: newMachine(cmd)}
	cmd.Flags().BoolVar(&r.noStart, "no-start", false, "do not restart the node, for service managers other than systemd")
	cmd.Flags().DurationVar(&r.wait, "wait", 5*time.Minute, "how long to wait for the conditions of the step")
	cmd.Flags().BoolVar(&r.force, "force", false, "wait at most 45s for agents and proxies, and then continue even if that "+
		"cuts them off; also replace the keys of an unfinished rotation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.wait < 0 {
			return config.UsageError{Err: errors.New("--wait must not be negative")}
		}
		in, name := cmd.InOrStdin(), "standard input"
		if args[0] != "-" {
			f, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			in, name = f, args[0]
		}
		var err error
		if r.keys, err = rotation.Read(in); err != nil {
			return fmt.Errorf("cannot use %s, so nothing was changed: %w", name, err)
		}
		signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // a lost SSH connection must not end the step
		r.out, r.stdout = cmd.ErrOrStderr(), cmd.OutOrStdout()
		return r.rotate(cmd.Context())
	}
	return cmd
}

// loadForRotation returns the settings of a node whose keys are all in its directory.
func (m *machine) loadForRotation() (*config.Config, error) {
	const manual = `; see "Rotate keys manually" in docs/security/keys.md`
	if err := m.locate(); err != nil {
		return nil, err
	}
	var err error
	if m.file, err = readMachineConfig(m.path(configFileName)); errors.Is(err, errForeignConfig) || err == nil && !m.file.existing {
		return nil, fmt.Errorf("%s has no node that was set up with init or join"+manual, m.dir)
	} else if err != nil {
		return nil, err
	}
	c, err := m.load()
	if err != nil {
		return nil, err
	}
	i := &c.Identity
	for _, s := range [][3]string{
		{"pki-dir", i.PKIDir, m.dir},
		{"jwt-secret-file", i.JWTSecretFile, m.path(jwtSecretFile)},
		{"gossip-key-file", i.GossipKeyFile, m.path(gossipKeyFile)},
		{"secrets-key-file", c.SecretsKeyFile, m.path(secretsKeyFile)},
		{"peer-cert", i.PeerCert, ""},
		{"peer-ca", i.PeerCA, ""},
		{"xds-cert", i.XDSCert, ""},
	} {
		if s[1] != s[2] && !sameFile(s[1], s[2]) {
			return nil, fmt.Errorf("the setting %s is %q, so the node does not use the keys in %s"+manual, s[0], s[1], m.dir)
		}
	}
	switch {
	case !i.Invites():
		return nil, fmt.Errorf("%s is missing"+manual, m.path(nodeKeyFile))
	case cluster.StoredIdentity(c.DataDir).GetClusterId() == "":
		return nil, errors.New("this node is not a member of a cluster yet; start it first")
	}
	return c, nil
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
