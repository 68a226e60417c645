package setup

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

const (
	// joinKeyFile has the key that a redeemed invitation is bound to, so that this machine can retry.
	joinKeyFile = "join.key"
	// redeemPatience is how long join retries while the inviting node is unreachable or has no quorum.
	redeemPatience = 10 * time.Second
)

// JoinCommand returns the join command.
func JoinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "join TOKEN --advertise HOST",
		Short: "Add this machine to a cluster as a node",
		Long: `Join a cluster with a token from the invite command. This command downloads the
cluster's keys and the shared settings of the inviting node, writes the
configuration, starts the node with systemd, and waits until it has caught up. The
node ID comes from the token.

If TOKEN is -, it is read from standard input, which keeps it out of the shell's
history and sudo's log. After a failure, repeat the command with the same token.`,
		Example: `  sudo envoy-control-plane join TOKEN --advertise cp-1.example.com`,
		Args:    func(_ *cobra.Command, args []string) error { return agentapi.CheckTokenArgs(args) },
	}
	m := newMachine(cmd, "voter")
	m.flags.Lookup("node-id").Usage = "ID of this node; must be the one in the token (default: from the token)"
	m.flags.Lookup("voter").Usage = "whether this node may be a Raft voter: true or false"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		text := args[0]
		if text == "-" {
			token, err := agentapi.ReadToken(cmd.InOrStdin(), agentapi.ParseInvitation)
			if err != nil {
				return err
			}
			text = token.Encode()
		}
		m.out = cmd.OutOrStdout()
		if err := m.join(cmd.Context(), text); err != nil {
			return err
		}
		m.sayf("\nA cluster needs three nodes for high availability. To check them, run this in the shell that has " +
			"the export line from init:\n  ecpctl cluster")
		m.sayf("\nFor an export line with all nodes, so that ecpctl can fail over, repeat init on the first node.")
		return nil
	}
	return cmd
}

// join sets up and starts a further node. It checks all that it can before it uses the invitation.
func (m *machine) join(ctx context.Context, text string) error {
	token, err := agentapi.ParseInvitation(text)
	if err != nil {
		return err
	}
	v, _, err := decodeInvitation(token.NodeID, token.Secret)
	if err != nil {
		return err
	}
	if id := m.flags.Lookup("node-id"); id.Changed && id.Value.String() != token.NodeID {
		return config.UsageError{Err: fmt.Errorf("--node-id: the invitation is for node %q, not %q", token.NodeID, id.Value)}
	}
	if err := m.flags.Set("node-id", token.NodeID); err != nil {
		return err
	}
	defer m.close(ctx)
	if err := m.prepare(ctx); err != nil {
		return err
	}
	member := cluster.StoredIdentity(m.dataDir()).GetClusterId()
	if member != "" && member != v.ClusterID {
		return fmt.Errorf("%s has the data of cluster %s, but the invitation is for cluster %s; to discard that data, "+
			"stop the node and move the directory away", m.dataDir(), member, v.ClusterID)
	}
	present, missing := m.presentKeys()
	if len(present) > 0 && !m.trusts(token.Pin) {
		return fmt.Errorf("%s has the keys of another cluster or from before a key rotation, so nothing was changed; move these files away: %s",
			m.dir, strings.Join(present, " "))
	}
	if complete := m.file.existing && len(missing) == 0; member == "" || !complete {
		if err := m.stopService(ctx); err != nil {
			return err
		}
		// Fixing whatever kept an earlier attempt from starting the node can outlast the invitation.
		err := m.redeem(ctx, token)
		if agentapi.CodeOf(err) == agentapi.CodeTokenExpired && complete && m.file.get("join") != "" {
			m.sayf("The invitation has expired, so the node will use the keys and addresses that it already has.")
		} else if err != nil {
			return err
		}
	}
	if err := m.protectKeys(); err != nil {
		return err
	}
	c, err := m.load()
	if err != nil {
		return err
	}
	if err := m.commit(); err != nil {
		return err
	}
	return m.start(ctx, c)
}

// trusts reports whether nodes.crt has the CA with a key hash.
func (m *machine) trusts(pin []byte) bool {
	raw, _ := os.ReadFile(m.path(nodeCAFile))
	for block, rest := pem.Decode(raw); block != nil; block, rest = pem.Decode(rest) {
		if ca, err := x509.ParseCertificate(block.Bytes); err == nil && bytes.Equal(agentapi.KeyHash(ca), pin) {
			return true
		}
	}
	return false
}

// redeem downloads and stores the keys, and adds the shared settings to the configuration.
func (m *machine) redeem(ctx context.Context, token agentapi.Token) error {
	key, err := m.joinKey()
	if err != nil {
		return err
	}
	response, err := requestJoin(ctx, token, key)
	if err != nil {
		return err
	}
	for _, name := range keyFiles { // nodes.crt comes first, so that a retry recognizes the others
		if len(response.Files[name]) == 0 {
			return fmt.Errorf("the inviting node did not send %s", name)
		}
		if err := m.write(m.path(name), response.Files[name], keyMode(name)); err != nil {
			return err
		}
	}
	seeds := slices.Concat(response.Join, strings.FieldsFunc(m.file.get("join"), func(r rune) bool { return r == ',' }))
	m.file.set("join", strings.Join(slices.Compact(slices.Sorted(slices.Values(seeds))), ","))
	for _, name := range slices.Sorted(maps.Keys(response.Settings)) {
		switch {
		case !isShared(name):
			m.sayf("Warning: ignored the cluster's setting %q; install the version that the other nodes run.", name)
		case !m.file.existing || m.file.get(name) == "":
			m.file.set(name, response.Settings[name])
		}
	}
	for _, name := range response.NotCopied {
		m.sayf("Warning: the inviting node has %q, which was not copied; configure it on this node too.", name)
	}
	return nil
}

func requestJoin(ctx context.Context, token agentapi.Token, key crypto.Signer) (*agentapi.JoinNodeResponse, error) {
	client, err := token.Client(key)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(redeemPatience); ; {
		response, err := client.JoinNode(ctx, agentapi.JoinNodeRequest{NodeID: token.NodeID, Secret: token.Secret})
		code := agentapi.CodeOf(err)
		transient := code == "" || code == agentapi.CodeUnavailable || code == agentapi.CodeRateLimited
		if err == nil || !transient || errors.Is(err, agentapi.ErrUntrusted) || errors.Is(err, agentapi.ErrClock) {
			return response, err
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return nil, fmt.Errorf("%w\ncheck that the inviting node is running and reachable, and repeat this command", err)
		}
		time.Sleep(time.Second)
	}
}

// joinKey returns this machine's key. It is on disk before it is used, and survives a failure.
func (m *machine) joinKey() (crypto.Signer, error) {
	path := m.path(joinKeyFile)
	raw, _ := os.ReadFile(path)
	if block, _ := pem.Decode(raw); block != nil {
		if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
			return key, nil
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	m.changes = append(m.changes, "Created "+path)
	return key, atomicfile.Write(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600)
}
