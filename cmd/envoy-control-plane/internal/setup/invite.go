package setup

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
)

// InviteCommand returns the invite command.
func InviteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "invite NODE-ID",
		Short: "Create an invitation for a new node",
		Long: `Print a token with which one machine can join the cluster as NODE-ID, using the join
command. Run this on a node that was set up with init or join; the new machine
contacts that node's xDS port. To replace a node that has lost its disk, invite its
old ID. A node that listens only on loopback must open its ports first; the command
then explains how.

The token is valid for 15 minutes and for one machine. Keep it secret: it gives
access to all of the cluster's keys.`,
		Example: `  sudo envoy-control-plane invite cp-1`,
		Args:    cobra.ExactArgs(1),
	}
	m := newMachine(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		m.out = cmd.ErrOrStderr()
		token, err := m.invite(args[0], time.Now())
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), token); err != nil {
			return err
		}
		next := "sudo envoy-control-plane join TOKEN --advertise HOST"
		if !m.system {
			next = "envoy-control-plane join TOKEN --advertise HOST --dir DIR"
		}
		m.sayf("\nNothing was changed on this machine. Within %d minutes, run this on %s, with the token above and that "+
			"machine's address:\n  %s", InvitationLife/time.Minute, args[0], next)
		return nil
	}
	return cmd
}

// invite returns an invitation. It reads only files, so it needs neither the REST API nor a quorum.
func (m *machine) invite(nodeID string, now time.Time) (string, error) {
	if err := config.CheckValues(map[string]string{"node-id": nodeID}); err != nil || nodeID == "" {
		return "", config.UsageError{Err: errors.New("NODE-ID must be 1 to 63 letters, digits, '-', '.' or '_', with a letter or digit at both ends")}
	}
	if err := m.locate(); err != nil {
		return "", err
	}
	var err error
	if m.file, err = readMachineConfig(m.path(configFileName)); errors.Is(err, errForeignConfig) || err == nil && !m.file.existing {
		return "", fmt.Errorf("%s has no node that was set up with init or join; run this command on such a node, "+
			"or add the new node manually", m.dir)
	} else if err != nil {
		return "", err
	}
	c, err := m.load()
	if err != nil {
		return "", err
	}
	clusterID := cluster.StoredIdentity(c.DataDir).GetClusterId()
	switch {
	case !c.Identity.Invites():
		return "", fmt.Errorf("invitations require %s in the node's pki-dir", nodeKeyFile)
	case clusterID == "":
		return "", errors.New("this node is not a member of a cluster yet; start it, or run this command on another node")
	case nodeID == c.NodeID:
		return "", fmt.Errorf("%s is this node; invite the ID of the machine that will join", nodeID)
	case rotation.Trusting(c.Identity.CAs.Current()):
		return "", ErrTrusting
	}
	if advice := m.explainUnreachable(c); advice != "" && m.hasAutomaticBind() {
		return "", fmt.Errorf("%s\nTo run several nodes on this machine instead, first run: %s",
			advice, m.command("init --bind "+c.Bind))
	} else if advice != "" {
		m.sayf("Warning: the invitation works only on this machine: %s\n", advice)
	}
	_, ca, err := c.Identity.NodeChain()
	if err != nil {
		return "", err
	}
	secret, err := signInvitation(c.Identity.CAs.Current().Nodes, nodeID, clusterID, now)
	if err != nil {
		return "", fmt.Errorf("sign the invitation: %w", err)
	}
	return agentapi.Token{
		Addresses: []string{c.Advertised(c.XDSPort)}, TrustDomain: c.Identity.TrustDomain, Pin: agentapi.KeyHash(ca),
		Secret: secret, NodeID: nodeID,
	}.Encode(), nil
}
