package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/cluster/backup"
	"github.com/org/envoy-control-plane/cluster/sources"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// Config is everything that a node can be told. Flags win over the
// environment, that over the file of --config.
type Config struct {
	NodeID    string
	DataDir   string
	Bind      string
	Advertise string

	StartWithoutDNS bool

	HTTPPort, MetricsPort, XDSPort, RaftPort, GossipPort int

	join            []string
	bootstrapExpect int
	initialMembers  []string
	restore         string
	fromCluster     string
	RestoreUnsigned bool
	vote            string // true, false or voteInitial
	voter           bool   // read from vote
	Region          string
	zone            string
	preferLeader    bool
	staleAfter      time.Duration
	finalizeAfter   time.Duration
	replaceAfter    time.Duration
	autoscaled      bool
	forgetAfter     time.Duration

	DatabaseURL, DatabaseReadURL string
	ArchiveOff                   bool // --database-url none
	ArchiveOverflow              string
	ArchiveReplayWindow          time.Duration
	ArchiveRetention             time.Duration

	proxyMetrics          []string
	ProxyMetricsInterval  time.Duration
	ProxyMetricsRetention time.Duration
	ProxyMetricsMaxGiB    int

	backupTo       string
	BackupTarget   backup.Target // read from backupTo, nil for "none"
	BackupEvery    time.Duration
	BackupKeep     int
	BackupKeepFor  time.Duration
	BackupKeepDays int

	ProxyGrace, ProxyRetention time.Duration

	ACMEDirectories []string
	sourceNetworks  []string
	Networks        []outbound.Network // read from sourceNetworks
	InCluster       sources.InCluster
	SecretsKeyFile  string
	Keys            *keyring.Ring // read from SecretsKeyFile, nil without

	Identity    Identity
	insecure    bool
	InsecureXDS bool

	CallerRate     int
	trustedProxies []string
	Trusted        []netip.Prefix // read from trustedProxies
	GrafanaURL     string

	EventStreams int
	// RequestLogProxies is how many of the node's proxies send their request log.
	RequestLogProxies int
	stateBudget       int // MiB

	StopTimeout time.Duration
	DrainTime   time.Duration
	XDSBalance  string // on or off

	LogLevel, LogFormat string

	origins map[string]origin // of the flags that Load found set; nil before
	Given   map[string]string // the values of those flags, in flag syntax

	FileWarnings []string // about the file of --config
}

// noDatabase as --database-url takes the archive out of the cluster, so that
// nothing waits for it any more.
const noDatabase = "none"

// voteInitial as --voter has the initial members vote and no other node, so
// that all nodes can be given the same settings.
const voteInitial = "initial"

// Setting ties a flag to its environment variable.
type Setting struct{ Flag, Env string }

// Settings lists the flags of serve, except --config, in the order of the reference.
var Settings = []Setting{
	{"node-id", "NODE_ID"},
	{"data-dir", "DATA_DIR"},
	{"bind", "BIND_ADDR"},
	{"advertise", "ADVERTISE_ADDR"},
	{"start-without-dns", "START_WITHOUT_DNS"},
	{"http-port", "SERVER_PORT"},
	{"metrics-port", "METRICS_PORT"},
	{"xds-port", "GRPC_PORT"},
	{"raft-port", "RAFT_PORT"},
	{"gossip-port", "GOSSIP_PORT"},
	{"join", "JOIN"},
	{"bootstrap-expect", "BOOTSTRAP_EXPECT"},
	{"initial-members", "INITIAL_MEMBERS"},
	{"restore", "RESTORE"},
	{"from-cluster", "FROM_CLUSTER"},
	{"restore-unsigned", "RESTORE_UNSIGNED"},
	{"voter", "VOTER"},
	{"region", "ECP_REGION"},
	{"zone", "ZONE"},
	{"prefer-leader", "PREFER_LEADER"},
	{"stale-after", "STALE_AFTER"},
	{"finalize-after", "FINALIZE_AFTER"},
	{"replace-after", "REPLACE_AFTER"},
	{"forget-after", "FORGET_AFTER"},
	{"autoscaled", "AUTOSCALED"},
	{"database-url", "DATABASE_URL"},
	{"database-read-url", "DATABASE_READ_URL"},
	{"archive-overflow", "ARCHIVE_OVERFLOW"},
	{"archive-replay-window", "ARCHIVE_REPLAY_WINDOW"},
	{"archive-retention", "ARCHIVE_RETENTION"},
	{"proxy-metrics", "PROXY_METRICS"},
	{"proxy-metrics-interval", "PROXY_METRICS_INTERVAL"},
	{"proxy-metrics-retention", "PROXY_METRICS_RETENTION"},
	{"proxy-metrics-max-gib", "PROXY_METRICS_MAX_GIB"},
	{"backup-to", "BACKUP_TO"},
	{"backup-every", "BACKUP_EVERY"},
	{"backup-keep", "BACKUP_KEEP"},
	{"backup-keep-for", "BACKUP_KEEP_FOR"},
	{"proxy-grace", "PROXY_GRACE"},
	{"proxy-retention", "PROXY_RETENTION"},
	{"secrets-key-file", "SECRETS_KEY_FILE"},
	{"trust-domain", "TRUST_DOMAIN"},
	{"pki-dir", "PKI_DIR"},
	{"public-host", "PUBLIC_HOST"},
	{"certificate-hosts", "CERTIFICATE_HOSTS"},
	{"peer-tls", "PEER_TLS"},
	{"peer-cert", "PEER_CERT"},
	{"peer-key", "PEER_KEY"},
	{"peer-ca", "PEER_CA"},
	{"gossip-key-file", "GOSSIP_KEY_FILE"},
	{"xds-tls", "XDS_TLS"},
	{"xds-cert", "XDS_CERT"},
	{"xds-key", "XDS_KEY"},
	{"xds-client-ca", "XDS_CLIENT_CA"},
	{"http-cert", "HTTP_CERT"},
	{"http-key", "HTTP_KEY"},
	{"jwt-secret-file", "JWT_SECRET_FILE"},
	{"jwks-url", "JWKS_URL"},
	{"jwks-file", "JWKS_FILE"},
	{"jwks-issuer", "JWKS_ISSUER"},
	{"jwks-audience", "JWKS_AUDIENCE"},
	{"jwks-claims", "JWKS_CLAIMS"},
	{"oidc-issuer", "OIDC_ISSUER"},
	{"oidc-client-id", "OIDC_CLIENT_ID"},
	{"oidc-client-secret-file", "OIDC_CLIENT_SECRET_FILE"},
	{"oidc-ca", "OIDC_CA"},
	{"oidc-scopes", "OIDC_SCOPES"},
	{"oidc-claims", "OIDC_CLAIMS"},
	{"oidc-cli-redirect-uris", "OIDC_CLI_REDIRECT_URIS"},
	{"acme-directories", "ACME_DIRECTORIES"},
	{"source-networks", "SOURCE_NETWORKS"},
	{"in-cluster-tenants", "IN_CLUSTER_TENANTS"},
	{"in-cluster-dir", "IN_CLUSTER_DIR"},
	{"jwt-issuer", "JWT_ISSUER"},
	{"jwt-audience", "JWT_AUDIENCE"},
	{"caller-rate", "CALLER_RATE"},
	{"trusted-proxies", "TRUSTED_PROXIES"},
	{"grafana-url", "GRAFANA_URL"},
	{"insecure", "INSECURE"},
	{"insecure-xds", "INSECURE_XDS"},
	{"event-streams", "EVENT_STREAMS"},
	{"request-log-proxies", "REQUEST_LOG_PROXIES"},
	{"stop-timeout", "STOP_TIMEOUT"},
	{"drain-time", "DRAIN_TIME"},
	{"xds-balance", "XDS_BALANCE"},
	{"state-budget", "STATE_BUDGET"},
	{"log-level", "LOG_LEVEL"},
	{"log-format", "LOG_FORMAT"},
}

// Register defines the flags of serve with their defaults.
func (c *Config) Register(flags *pflag.FlagSet) {
	flags.StringVar(&c.NodeID, "node-id", Hostname(), "name of this node; must not change across restarts (default: the host name)")
	flags.StringVar(&c.DataDir, "data-dir", "./data", "directory for the Raft log, snapshots and the node's identity")
	flags.StringVar(&c.Bind, "bind", "0.0.0.0", "address to listen on")
	c.registerAddresses(flags)
	flags.StringSliceVar(&c.join, "join", nil, "nodes to join, as comma-separated host[:gossip-port]; a DNS name may resolve to several nodes")
	flags.IntVar(&c.bootstrapExpect, "bootstrap-expect", -1, "number of nodes that bootstrap a new cluster "+
		"together; 0: never bootstrap (default: 1 without --join, otherwise 0)")
	flags.StringSliceVar(&c.initialMembers, "initial-members", nil, "ids of the nodes that may bootstrap a new cluster (default: any)")
	flags.StringVar(&c.restore, "restore", "", "backup to bootstrap a new cluster from; set it on one of the "+
		"initial nodes; ignored once the node belongs to a cluster")
	flags.StringVar(&c.fromCluster, "from-cluster", "", "id of the cluster that the --restore backup must come from (default: any)")
	flags.BoolVar(&c.RestoreUnsigned, "restore-unsigned", false, "accept a --restore backup that is not signed by a key in --secrets-key-file")
	flags.StringVar(&c.vote, "voter", "true", "whether this node may be a Raft voter: true, false, or initial (true only if the node is in --initial-members)")
	flags.Lookup("voter").NoOptDefVal = "true"
	c.registerPlacement(flags)
	flags.DurationVar(&c.staleAfter, "stale-after", 30*time.Second, "how long a starting node waits for quorum "+
		"before it serves the last state on its disk; 0: proxies wait forever, and API tokens 30s")
	flags.DurationVar(&c.finalizeAfter, "finalize-after", 0, "finalize an upgrade (raise the feature level) "+
		"automatically once all nodes have supported the new level for this long; 0: finalize manually")
	flags.DurationVar(&c.replaceAfter, "replace-after", 5*time.Minute, "how long a voter may be unreachable before another node is promoted to replace it; 0: forever")
	flags.DurationVar(&c.forgetAfter, "forget-after", 24*time.Hour, "how long a non-voter may be unreachable before it is removed from the cluster; 0: forever")
	flags.BoolVar(&c.autoscaled, "autoscaled", false, "with --initial-members, all other non-voters leave the cluster when they stop "+
		"or have been unreachable for a minute, and rejoin with their data; set it on every node")
	flags.StringVar(&c.DatabaseURL, "database-url", "", "Postgres URL of the event archive, or none to turn off archiving for the whole cluster (default: no archive on this node)")
	flags.StringVar(&c.DatabaseReadURL, "database-read-url", "", "Postgres URL for history and report queries, "+
		"such as a read replica (default: --database-url)")
	flags.StringVar(&c.ArchiveOverflow, "archive-overflow", "block", "what to do when too many events are "+
		"waiting to be archived: block (reject configuration changes) or gap (leave the oldest events out of the archive)")
	flags.DurationVar(&c.ArchiveReplayWindow, "archive-replay-window", 15*time.Minute, "how long archived events stay in "+
		"memory, so that they can be replayed if the database loses them")
	flags.DurationVar(&c.ArchiveRetention, "archive-retention", 0, "how long the archive keeps events, counted "+
		"from the end of the month in which they occurred; 0: forever")
	flags.StringSliceVar(&c.proxyMetrics, "proxy-metrics", nil, "names of the proxy metrics to store, comma-separated; * is a wildcard; none: store no metrics (default: load, error, latency and health metrics)")
	flags.DurationVar(&c.ProxyMetricsInterval, "proxy-metrics-interval", time.Minute, "resolution of stored proxy metrics; must be at least 10s and divide an hour evenly")
	flags.DurationVar(&c.ProxyMetricsRetention, "proxy-metrics-retention", 14*24*time.Hour, "how long proxy metrics are kept, in whole days; 0: forever")
	flags.IntVar(&c.ProxyMetricsMaxGiB, "proxy-metrics-max-gib", 20, "size limit of stored proxy metrics; the oldest days are deleted first; 0: none")
	flags.StringVar(&c.backupTo, "backup-to", "", "where the leader stores backups: a directory, "+
		"s3://BUCKET/PREFIX?endpoint=URL&region=NAME&path-style=true, or none "+
		"(default: scheduled-backups in --data-dir, or the systemd unit's backup directory)")
	flags.DurationVar(&c.BackupEvery, "backup-every", time.Hour, "interval between backups")
	flags.IntVar(&c.BackupKeep, "backup-keep", 30, "number of most recent backups to keep; 0: all; "+
		"unless it is set, one a day is also kept for 14 days")
	flags.DurationVar(&c.BackupKeepFor, "backup-keep-for", 0, "also keep all backups younger than this duration")
	flags.DurationVar(&c.ProxyGrace, "proxy-grace", 10*time.Second, "how long a proxy may have no xDS stream before it counts as disconnected")
	flags.DurationVar(&c.ProxyRetention, "proxy-retention", 7*24*time.Hour, "how long the record of a disconnected proxy is kept; 0: forever")
	c.registerOutbound(flags)
	flags.StringVar(&c.SecretsKeyFile, "secrets-key-file", "", "file with the keys that encrypt secrets and "+
		"sign backups, one per line, each 32 random bytes in base64; the first key encrypts, all keys decrypt "+
		"(default: the API rejects secrets)")
	c.Identity.register(flags)
	flags.IntVar(&c.CallerRate, "caller-rate", 1000, "maximum API requests per second that a node accepts from one "+
		"caller; 0: unlimited. Further requests are rejected with too_many_requests. The limit applies only when "+
		"authentication is on")
	flags.StringSliceVar(&c.trustedProxies, "trusted-proxies", nil, "addresses or CIDRs of the reverse proxies in front of the REST API; X-Forwarded-For is trusted only from these (default: none)")
	flags.StringVar(&c.GrafanaURL, "grafana-url", "", "URL of the Grafana instance with the cluster's dashboards, for links in the console (default: none)")
	flags.BoolVar(&c.insecure, "insecure", false, "allow listening on a non-loopback address without "+
		"authentication, and without setting --peer-tls and --xds-tls")
	flags.BoolVar(&c.InsecureXDS, "insecure-xds", false, "send secrets to proxies that have no client "+
		"certificate, even on a non-loopback address; anyone who can reach --xds-port can then read private keys")
	flags.IntVar(&c.stateBudget, "state-budget", fsm.DefaultBudget>>20, "memory quota for the configuration of all "+
		"tenants, in MiB; one tenant may use half of it; old revisions and other records have a separate quota of the "+
		"same size")
	flags.IntVar(&c.EventStreams, "event-streams", 20_000, "maximum number of concurrent event streams on a node; "+
		"one caller may use half of them. Further streams are rejected with too_many_streams")
	flags.IntVar(&c.RequestLogProxies, "request-log-proxies", 200, "maximum number of a node's proxies that send "+
		"their failed and slow requests, shared equally among tenants and then fleets, or 0 for none. Further proxies "+
		"log nothing, and the figures of their sites are estimated")
	flags.DurationVar(&c.StopTimeout, "stop-timeout", 25*time.Second, "timeout for graceful shutdown after SIGTERM")
	flags.DurationVar(&c.DrainTime, "drain-time", 10*time.Second, "period over which a stopping node moves its xDS streams to other nodes; "+
		"capped at half of the remaining --stop-timeout. While they are congested, it is doubled, up to three quarters of that timeout")
	flags.StringVar(&c.XDSBalance, "xds-balance", "on", "whether to move xDS streams to other nodes while this node has more than its share: on or off")
	flags.StringVar(&c.LogLevel, "log-level", "info", "log level: debug, info, warn or error")
	flags.StringVar(&c.LogFormat, "log-format", "", "log format: json or text (default: text on a terminal, otherwise json)")
	flags.Lookup("bootstrap-expect").DefValue = "0" // the texts have the defaults of these two
	flags.Lookup("node-id").DefValue = ""
	for _, s := range Settings {
		f := flags.Lookup(s.Flag)
		f.Usage += " [" + s.Env + "]"
	}
	flags.String("config", "", "YAML configuration file; its keys are the names of these flags")
}

// registerAddresses adds the flags that say how the node is reached.
func (c *Config) registerAddresses(flags *pflag.FlagSet) {
	flags.BoolVar(&c.StartWithoutDNS, "start-without-dns", true, "let a cluster member start and serve proxies "+
		"if its advertised name has not resolved after 12 seconds; a new node always waits")
	flags.StringVar(&c.Advertise, "advertise", "", "DNS name or IP address that other nodes use to reach this "+
		"node (default: --bind if it is a specific address, otherwise the host name)")
	flags.IntVar(&c.HTTPPort, "http-port", 8080, "port of the REST API")
	flags.IntVar(&c.MetricsPort, "metrics-port", 9090, "port that serves Prometheus metrics")
	flags.IntVar(&c.XDSPort, "xds-port", 18000, "port of the xDS server (gRPC) that proxies connect to")
	flags.IntVar(&c.RaftPort, "raft-port", 7000, "port for Raft and RPCs between nodes")
	flags.IntVar(&c.GossipPort, "gossip-port", 7946, "port for gossip between nodes (TCP and UDP)")
}

// registerOutbound defines the flags that say what the leader may connect to for tenants.
func (c *Config) registerOutbound(flags *pflag.FlagSet) {
	flags.StringSliceVar(&c.ACMEDirectories, "acme-directories", []string{wire.LetsEncrypt, wire.LetsEncryptStaging}, "directory URLs of the ACME "+
		"certificate authorities that tenants may order certificates from")
	flags.StringSliceVar(&c.sourceNetworks, "source-networks", nil, "networks that the leader may connect to on "+
		"behalf of tenants, for example to reach a service registry; each is a CIDR with an optional port, such as "+
		"10.0.0.0/8 or 192.168.1.5/32:8500 (default: none)")
	flags.StringSliceVar(&c.InCluster.Tenants, "in-cluster-tenants", nil, "tenants whose Kubernetes service discovery "+
		"sources may set \"address: in-cluster\" to use this node's own service account (default: none)")
	flags.StringVar(&c.InCluster.Dir, "in-cluster-dir", "/var/run/secrets/kubernetes.io/serviceaccount",
		"directory with the token and ca.crt of this node's Kubernetes service account")
}

// Load completes the flags by the environment and the file, fills what was
// left to defaults and checks all of it. The error names every mistake.
func (c *Config) Load(flags *pflag.FlagSet, getenv func(string) string) error {
	file, err := readConfigFile(flags)
	if file == nil {
		return err
	}
	return errors.Join(err, c.LoadWith(file, flags, getenv))
}

// LoadWith is Load for a file that is already parsed.
func (c *Config) LoadWith(file *File, flags *pflag.FlagSet, getenv func(string) string) error {
	var wrong []error
	c.origins, c.Given = map[string]origin{}, map[string]string{}
	for _, s := range Settings {
		if flags.Changed(s.Flag) {
			c.origins[s.Flag], c.Given[s.Flag] = origin{source: fromFlag}, FlagText(flags.Lookup(s.Flag))
			continue
		}
		value, from, name := getenv(s.Env), origin{source: fromEnvironment}, s.Env
		if value == "" {
			value, from, name = file.values[s.Flag], origin{source: fromFile}, "config file: "+s.Flag
		}
		if value == "" {
			continue
		}
		if err := flags.Set(s.Flag, value); err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", name, err))
			from.unread = value
		}
		c.origins[s.Flag], c.Given[s.Flag] = from, value
	}
	c.FileWarnings = append(file.warnings, c.keepIdentity(file)...)
	c.dropInheritedFromCluster(getenv)
	c.fill()
	wrong = append(wrong, c.readPKI()...)
	wrong = append(wrong, c.Identity.read(c.NodeID, getenv)...)
	wrong = append(wrong, c.readKeys()...)
	wrong = append(wrong, c.readBackups(getenv)...)
	wrong = append(wrong, c.readVote()...)
	wrong = append(wrong, c.check()...)
	return errors.Join(wrong...)
}

// dropInheritedFromCluster ignores a FROM_CLUSTER that is meant for another node. blue-green-deploy.sh
// exports it with SNAPSHOT to the operator's command, so every node that the command starts locally
// inherits it, although only one has the backup. The script cannot withhold the variable, because the
// command may be a program that reads it.
func (c *Config) dropInheritedFromCluster(getenv func(string) string) {
	const flag = "from-cluster"
	inherited := c.origins[flag].source == fromEnvironment && getenv("SNAPSHOT") != ""
	if inherited && c.restore == "" {
		c.fromCluster = ""
		delete(c.origins, flag)
		delete(c.Given, flag)
	}
}

// fill sets the defaults that depend on other settings.
func (c *Config) fill() {
	if c.Advertise == "" {
		c.Advertise = Hostname()
		if ip := net.ParseIP(c.Bind); ip != nil && !ip.IsUnspecified() {
			c.Advertise = c.Bind
		}
	}
	if c.bootstrapExpect < 0 {
		c.bootstrapExpect = 0
		if len(c.join) == 0 {
			c.bootstrapExpect = max(1, len(c.initialMembers))
		}
	}
	if c.DatabaseURL == noDatabase {
		c.DatabaseURL, c.ArchiveOff = "", true
	}
	if c.DatabaseReadURL == "" {
		c.DatabaseReadURL = c.DatabaseURL
	}
	if c.LogFormat == "" {
		c.LogFormat = "json"
		if term.IsTerminal(int(os.Stderr.Fd())) {
			c.LogFormat = "text"
		}
	}
}

// OnLoopback reports whether only this host can reach the node.
func (c *Config) OnLoopback() bool {
	ip := net.ParseIP(c.Bind)
	return ip != nil && ip.IsLoopback()
}

// Address returns the address on which the node listens for a port.
func (c *Config) Address(port int) string { return net.JoinHostPort(c.Bind, strconv.Itoa(port)) }

// Advertised returns the address at which other machines reach a port.
func (c *Config) Advertised(port int) string {
	return net.JoinHostPort(c.Advertise, strconv.Itoa(port))
}

// Hostname returns the name of this machine, or "localhost" if it is unknown.
func Hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

// noMetrics as the value of --proxy-metrics stores no metrics.
const noMetrics = "none"

// StoredMetrics returns the names of the proxy metrics that the node stores.
func (c *Config) StoredMetrics() []string {
	switch {
	case c.DatabaseURL == "" || slices.Equal(c.proxyMetrics, []string{noMetrics}):
		return nil
	case len(c.proxyMetrics) == 0:
		return rollup.DefaultAllow()
	}
	return c.proxyMetrics
}

// HostFromHere returns the advertised host, unless this machine resolves it to a loopback address
// (Debian does so for the hostname) and the node listens only on another one.
func (c *Config) HostFromHere(ctx context.Context) string {
	if !net.ParseIP(c.Bind).IsGlobalUnicast() {
		return c.Advertise
	}
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", c.Advertise) // the name need not exist yet
	if slices.ContainsFunc(ips, net.IP.IsLoopback) {
		return c.Bind
	}
	return c.Advertise
}

// ServeFlags returns a new set of the flags of serve, bound to c.
func ServeFlags(c *Config) *pflag.FlagSet {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	c.Register(flags)
	return flags
}

// FlagText returns a flag's value in the syntax of the command line.
func FlagText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	if f.Value.Type() == "stringToString" {
		return strings.Trim(f.Value.String(), "[]")
	}
	return f.Value.String()
}

// RESTURL returns the URL of the REST API at one of the node's hosts.
func (c *Config) RESTURL(host string) string {
	scheme := "http://"
	if c.Identity.HTTP != nil {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(c.HTTPPort))
}
