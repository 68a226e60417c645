package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/pki"
)

// adminTokenLife is the lifetime of the token that init prints.
const adminTokenLife = 30 * 24 * time.Hour

// access is the output of init: everything that ecpctl needs.
type access struct {
	Server string `json:"server"`
	// Servers has Server and the other nodes.
	Servers []string `json:"servers"`
	Token   string   `json:"token"`
	CA      string   `json:"ca"`
}

// export prints the line for a shell. ECP_SERVER has one URL, because scripts pass it to curl.
// ECP_SERVERS is set even for a single node, so that it replaces the list of an earlier line.
func (a *access) export(w io.Writer) error {
	_, err := fmt.Fprintf(w, "export ECP_SERVER=%s ECP_CA=%s ECP_SERVERS=%s ECP_TOKEN=%s\n",
		wire.ShellWord(a.Server), wire.ShellWord(a.CA), wire.ShellWord(strings.Join(a.Servers, ",")), a.Token)
	return err
}

// InitCommand returns the init command.
func InitCommand(runNode NodeRunner) *cobra.Command {
	var restore, output string
	cmd := &cobra.Command{
		Use:   "init --advertise HOST",
		Short: "Create a cluster with this machine as its first node",
		Long: `Create a cluster with mTLS, token authentication and secrets enabled. This command
generates the CAs and keys that do not exist yet, writes the configuration, starts
the node with systemd, and prints an export line with an admin token for ecpctl.
Only that line goes to standard output.

With --proxy, this machine also serves traffic: init joins its agent to the fleet
"edge", or to the only existing fleet, and waits until Envoy has connected. That needs
ecp-agent and Envoy. With --dir or --no-start, init runs the node only while the agent
joins, and prints how to start both. A new node with --proxy and a loopback address
listens only on loopback, until you repeat init with another --advertise address.

Repeating the command keeps the cluster, applies any flags, and prints a new token.
It never creates a second cluster: a node that has lost its data rejoins with the
invite and join commands. If all nodes are lost, put the saved keys, config.yaml and
node.env back and use --restore.`,
		Example: `  sudo envoy-control-plane init --advertise cp-0.example.com
  sudo envoy-control-plane init --advertise localhost --proxy
  sudo envoy-control-plane init --advertise cp-0.example.com --restore monday.snapshot

  # Without root or systemd:
  envoy-control-plane init --dir first --advertise 127.0.0.1 --bind 127.0.0.1`,
		Args: cobra.NoArgs,
	}
	m := newMachine(cmd, "public-host", "trust-domain")
	m.runNode = runNode
	cmd.Flags().BoolVar(&m.withProxy, "proxy", false, "also run a proxy on this machine; requires ecp-agent and Envoy")
	cmd.Flags().StringVar(&restore, "restore", "", "backup to create the cluster from; requires the old cluster's keys")
	cmd.Flags().StringVarP(&output, "output", "o", "text", "output format: text or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if output != "text" && output != "json" {
			return config.UsageError{Err: fmt.Errorf("-o: must be text or json, got %q", output)}
		}
		m.out = cmd.ErrOrStderr()
		a, err := m.initialize(cmd.Context(), restore)
		if err != nil {
			return err
		}
		m.sayf("\nBack up these files from %s, now and whenever you change them. A backup of the cluster has "+
			"neither the settings nor the keys, and cannot be restored without the keys:\n  %s",
			m.dir, strings.Join(m.filesToSave(), " "))
		if m.withProxy {
			defer m.proxy.printNextSteps()
		} else {
			m.sayf("\nTo add a node:\n  %s", m.command("invite NODE-ID"))
			m.sayf("\nTo add a proxy, once ecpctl is set up:\n  ecpctl join-tokens create edge --fleet edge")
		}
		if output == "json" {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(a)
		}
		use := "To use ecpctl"
		if m.system {
			use += " without sudo"
		}
		m.sayf("\n%s, run this line. The token is valid for %d days; repeat init for a new one.", use, adminTokenLife/(24*time.Hour))
		return a.export(cmd.OutOrStdout())
	}
	return cmd
}

// warnOfSavedRegion names a region that a restored node has inherited. The old region may be the one
// that was lost, and a wrong name would hide that the node's real region holds a quorum.
func (m *machine) warnOfSavedRegion(region string) {
	if region != "" && !m.flags.Changed("region") {
		m.sayf("Warning: the node keeps the saved region %q. If this machine is in another one, "+
			"repeat init with --region.", region)
	}
}

// filesToSave returns the names of the files that a restore needs besides the backup.
func (m *machine) filesToSave() []string {
	names := []string{configFileName}
	if len(m.env) > 0 {
		names = append(names, "node.env")
	}
	return append(names, keyFiles...)
}

// initialize sets up and starts the first node, from a backup if restore is not empty.
func (m *machine) initialize(ctx context.Context, restore string) (*access, error) {
	defer m.close(ctx)
	m.restoring = restore != ""
	if err := m.prepare(ctx); err != nil {
		return nil, err
	}
	stored := cluster.StoredIdentity(m.dataDir())
	if m.file.existing && stored.GetClusterId() == "" && restore == "" {
		return nil, fmt.Errorf("this machine is set up for a cluster, but %s has no data, and init never creates a second "+
			"cluster; run `envoy-control-plane invite %s` on another node and `join` here, or use --restore if all nodes are lost",
			m.dataDir(), m.setting("node-id"))
	}
	if present, _ := m.presentKeys(); len(present) > 0 && exists(m.path(joinKeyFile)) && stored.GetClusterId() == "" && restore == "" {
		return nil, fmt.Errorf("%s has a cluster's keys from an interrupted join, and init never creates a second cluster "+
			"with them; repeat the join, or move these files away: %s %s", m.dir, joinKeyFile, strings.Join(present, " "))
	}
	if err := m.generateKeys(restore != ""); err != nil {
		return nil, err
	}
	if err := m.protectKeys(); err != nil {
		return nil, err
	}
	if restore != "" && stored.GetClusterId() == "" {
		m.file.set("join", "")  // those were the nodes of the old cluster
		m.file.set("voter", "") // the file may come from any of them
	}
	c, err := m.load()
	if err != nil {
		return nil, err
	}
	var backup *fsm.Backup
	if restore != "" {
		backup, err = checkBackup(restore, c)
		if err != nil {
			return nil, fmt.Errorf("--restore: %w", err)
		}
		if stored.GetClusterId() != "" && stored.GetSeed() != hex.EncodeToString(backup.SHA256[:]) {
			return nil, fmt.Errorf("--restore: %s already has the data of cluster %s; use `ecpctl restore` on that cluster, "+
				"or stop the node and move the directory away", c.DataDir, stored.GetClusterId())
		}
	}
	if !m.file.existing || stored.GetClusterId() == "" {
		if err := m.stopService(ctx); err != nil {
			return nil, err
		}
		if err := m.createCluster(ctx, c, restore); err != nil {
			return nil, err
		}
	}
	if err := m.commit(); err != nil {
		return nil, err
	}
	if m.restoring && stored.GetClusterId() == "" {
		m.warnOfPausedFleets(backup)
		m.warnOfSavedRegion(c.Region)
	}
	if m.restoring && !m.file.existing {
		m.sayf("Warning: %s had no saved %s, so the node has the default settings, without remote backups or Postgres. "+
			"Add your settings to that file, and restart the node before you invite others.", m.dir, configFileName)
	}
	if err := m.startAll(ctx, c); err != nil {
		return nil, err
	}
	return m.access(ctx, c)
}

// startAll starts the node, and connects this machine's proxy if it has or should have one.
func (m *machine) startAll(ctx context.Context, c *config.Config) error {
	// With --proxy, the closing advice says how to start both programs.
	if m.startsService() || !m.withProxy {
		if err := m.start(ctx, c); err != nil {
			return err
		}
	}
	if m.withProxy {
		return m.proxy.setUp(ctx, c)
	}
	return m.keepProxyConnected(ctx, c)
}

// access signs a new admin token.
func (m *machine) access(ctx context.Context, c *config.Config) (*access, error) {
	token, err := adminToken(&c.Identity, adminTokenLife)
	urls := nodeURLs(ctx, c)
	return &access{Server: urls[0], Servers: urls, Token: token, CA: m.path(nodeCAFile)}, err
}

// nodeURLs returns this node's URL and, if it is running, those of the other nodes.
func nodeURLs(ctx context.Context, c *config.Config) []string {
	urls := []string{c.RESTURL(c.HostFromHere(ctx))}
	api, err := localClient(c)
	if err != nil {
		return urls
	}
	report, err := api.Cluster(ctx)
	if err != nil {
		return urls
	}
	scheme, _, _ := strings.Cut(urls[0], "://")
	for _, n := range report.Nodes {
		if n.ID != c.NodeID && n.APIAddress != "" {
			urls = append(urls, scheme+"://"+n.APIAddress)
		}
	}
	return urls
}

// generateKeys creates the missing keys of a new cluster.
func (m *machine) generateKeys(restoring bool) error {
	_, missing := m.presentKeys()
	if len(missing) > 0 && (restoring || m.file.existing) {
		if !m.file.existing {
			missing = append(missing, "(and, to keep the settings, "+configFileName+" and any node.env)")
		}
		return fmt.Errorf("the cluster's saved keys are required, so nothing was changed; copy these to %s: %s",
			m.dir, strings.Join(missing, " "))
	}
	trustDomain := m.setting("trust-domain")
	if ca, err := pki.Open(m.dir, pki.Nodes); err == nil {
		trustDomain = cmp.Or(trustDomain, ca.TrustDomain())
	}
	if trustDomain != "" && trustDomain != pki.DefaultTrustDomain {
		m.file.set("trust-domain", trustDomain)
	}
	err := pki.Init(m.dir, cmp.Or(trustDomain, pki.DefaultTrustDomain))
	for _, name := range missing {
		switch path := m.path(name); {
		case exists(path):
			m.noteCreated(path)
		case filepath.Ext(name) != "":
			err = cmp.Or(err, fmt.Errorf("%s is missing; init needs both the certificate and the key of an existing CA, "+
				"so add the missing file, or move the other one away to create a new CA", path))
		case err == nil:
			key := make([]byte, 32)
			_, _ = rand.Read(key) // never fails
			err = m.write(path, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), keyMode(name))
		}
	}
	return err
}

// createCluster bootstraps the cluster in this process. The configuration therefore never allows a
// bootstrap, however the node is started and whenever this command is interrupted.
func (m *machine) createCluster(ctx context.Context, c *config.Config, restore string) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	before, err := os.ReadDir(c.DataDir) // a new file system has lost+found
	if err != nil {
		return err
	}
	old := cluster.StoredIdentity(c.DataDir)
	settings := config.ClusterConfig(c)
	settings.Restore = restore
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	err = cluster.Create(ctx, settings, cluster.Deps{Log: slog.New(slog.DiscardHandler), PeerTLS: c.Identity.Peers()})
	after, _ := os.ReadDir(c.DataDir)
	for _, entry := range after {
		if old == nil && !slices.ContainsFunc(before, func(e fs.DirEntry) bool { return e.Name() == entry.Name() }) {
			m.created = append(m.created, filepath.Join(c.DataDir, entry.Name()))
		}
	}
	if err = errors.Join(err, inheritOwner(c.DataDir)); err != nil {
		return fmt.Errorf("cannot create the cluster: %w", err)
	}
	id := cluster.StoredIdentity(c.DataDir).GetClusterId()
	change := fmt.Sprintf("Created cluster %s in %s", id, c.DataDir)
	if old.GetClusterId() != "" {
		change = fmt.Sprintf("Kept the data of cluster %s in %s", id, c.DataDir)
	} else if restore != "" {
		change += " from " + restore + "\nCredentials that were revoked after the backup are valid again, unless " +
			"database-url is the old cluster's or you revoke them again.\nIf the nodes' addresses have changed, " +
			"repeat `ecp-agent join` with a new token on each proxy machine."
	}
	m.changes, m.restart = append(m.changes, change), true
	return nil
}

// inheritOwner gives the contents of a directory to its owner. systemd does that only if the
// directory itself does not belong to the service's user.
func inheritOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return root.Lchown(path, int(owner.Uid), int(owner.Gid))
	})
}

func adminToken(i *config.Identity, life time.Duration) (string, error) {
	if len(i.JWTSecrets) == 0 {
		return "", errors.New("cannot sign an admin token: the configuration has no jwt-secret-file")
	}
	now := time.Now()
	claims := jwt.MapClaims{"sub": "admin", "role": "admin", "tenant": "*", "iat": now.Unix(), "exp": now.Add(life).Unix()}
	for claim, value := range map[string]string{"iss": i.JWTIssuer, "aud": i.JWTAudience} {
		if value != "" {
			claims[claim] = value
		}
	}
	return jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(i.JWTSecrets[0])
}
