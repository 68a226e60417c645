package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cluster/backup"
	"github.com/org/envoy-control-plane/cluster/outbound"
	"github.com/org/envoy-control-plane/cluster/sources"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
)

// config is everything that a node can be told. Flags win over the
// environment, that over the file of --config.
type config struct {
	nodeID    string
	dataDir   string
	bind      string
	advertise string

	httpPort, metricsPort, xdsPort, raftPort, gossipPort int

	join            []string
	bootstrapExpect int
	initialMembers  []string
	restore         string
	fromCluster     string
	restoreUnsigned bool
	vote            string // true, false or voteInitial
	voter           bool   // read from vote
	zone            string
	staleAfter      time.Duration
	finalizeAfter   time.Duration
	replaceAfter    time.Duration
	forgetAfter     time.Duration

	databaseURL, databaseReadURL string
	archiveOff                   bool // --database-url none
	archiveOverflow              string
	archiveReplayWindow          time.Duration
	archiveRetention             time.Duration

	proxyMetrics          []string
	proxyMetricsInterval  time.Duration
	proxyMetricsRetention time.Duration

	backupTo      string
	backupTarget  backup.Target // read from backupTo, nil without
	backupEvery   time.Duration
	backupKeep    int
	backupKeepFor time.Duration

	proxyGrace, proxyRetention time.Duration

	acmeDirectories []string
	sourceNetworks  []string
	networks        []outbound.Network // read from sourceNetworks
	inCluster       sources.InCluster
	secretsKeyFile  string
	keys            *keyring.Ring // read from secretsKeyFile, nil without

	identity    identity
	insecure    bool
	insecureXDS bool

	callerRate     int
	trustedProxies []string
	trusted        []netip.Prefix // read from trustedProxies
	grafanaURL     string

	eventStreams int
	// requestLogProxies is how many of the node's proxies send their request log.
	requestLogProxies int
	stateBudget       int // MiB

	stopTimeout time.Duration
	drainTime   time.Duration
	xdsBalance  string // on or off

	logLevel, logFormat string

	origins map[string]origin // of the flags that load found set; nil before
	given   map[string]string // the values of those flags, in flag syntax

	fileWarnings []string // about the file of --config
}

// noDatabase as --database-url takes the archive out of the cluster, so that
// nothing waits for it any more.
const noDatabase = "none"

// voteInitial as --voter has the initial members vote and no other node, so
// that all nodes can be given the same settings.
const voteInitial = "initial"

// setting ties a flag to its environment variable.
type setting struct{ flag, env string }

var settings = []setting{
	{"node-id", "NODE_ID"},
	{"data-dir", "DATA_DIR"},
	{"bind", "BIND_ADDR"},
	{"advertise", "ADVERTISE_ADDR"},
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
	{"zone", "ZONE"},
	{"stale-after", "STALE_AFTER"},
	{"finalize-after", "FINALIZE_AFTER"},
	{"replace-after", "REPLACE_AFTER"},
	{"forget-after", "FORGET_AFTER"},
	{"database-url", "DATABASE_URL"},
	{"database-read-url", "DATABASE_READ_URL"},
	{"archive-overflow", "ARCHIVE_OVERFLOW"},
	{"archive-replay-window", "ARCHIVE_REPLAY_WINDOW"},
	{"archive-retention", "ARCHIVE_RETENTION"},
	{"proxy-metrics", "PROXY_METRICS"},
	{"proxy-metrics-interval", "PROXY_METRICS_INTERVAL"},
	{"proxy-metrics-retention", "PROXY_METRICS_RETENTION"},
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

// register defines the flags of serve with their defaults.
func (c *config) register(flags *pflag.FlagSet) {
	flags.StringVar(&c.nodeID, "node-id", hostname(), "name of this node; must not change across restarts (default: the host name)")
	flags.StringVar(&c.dataDir, "data-dir", "./data", "directory for the Raft log, snapshots and the node's identity")
	flags.StringVar(&c.bind, "bind", "0.0.0.0", "address to listen on")
	flags.StringVar(&c.advertise, "advertise", "", "DNS name or IP address that other nodes use to reach this "+
		"node (default: --bind if it is a specific address, otherwise the host name)")
	flags.IntVar(&c.httpPort, "http-port", 8080, "port of the REST API")
	flags.IntVar(&c.metricsPort, "metrics-port", 9090, "port that serves Prometheus metrics")
	flags.IntVar(&c.xdsPort, "xds-port", 18000, "port of the xDS server (gRPC) that proxies connect to")
	flags.IntVar(&c.raftPort, "raft-port", 7000, "port for Raft and RPCs between nodes")
	flags.IntVar(&c.gossipPort, "gossip-port", 7946, "port for gossip between nodes (TCP and UDP)")
	flags.StringSliceVar(&c.join, "join", nil, "nodes to join, as comma-separated host[:gossip-port]; a DNS name may resolve to several nodes")
	flags.IntVar(&c.bootstrapExpect, "bootstrap-expect", -1, "number of nodes that bootstrap a new cluster "+
		"together; 0: never bootstrap (default: 1 without --join, otherwise 0)")
	flags.StringSliceVar(&c.initialMembers, "initial-members", nil, "ids of the nodes that may bootstrap a new cluster (default: any)")
	flags.StringVar(&c.restore, "restore", "", "backup to bootstrap a new cluster from; set it on one of the "+
		"initial nodes; ignored once the node belongs to a cluster")
	flags.StringVar(&c.fromCluster, "from-cluster", "", "id of the cluster that the --restore backup must come from (default: any)")
	flags.BoolVar(&c.restoreUnsigned, "restore-unsigned", false, "accept a --restore backup that is not signed by a key in --secrets-key-file")
	flags.StringVar(&c.vote, "voter", "true", "whether this node may be a Raft voter: true, false, or initial (true only if the node is in --initial-members)")
	flags.Lookup("voter").NoOptDefVal = "true"
	flags.StringVar(&c.zone, "zone", "", "failure domain of this node; the cluster spreads voters across zones")
	flags.DurationVar(&c.staleAfter, "stale-after", 30*time.Second, "how long a starting node waits for quorum "+
		"before it serves proxies from the last state on its disk; 0: wait forever")
	flags.DurationVar(&c.finalizeAfter, "finalize-after", 0, "finalize an upgrade (raise the feature level) "+
		"automatically once all nodes have supported the new level for this long; 0: finalize manually")
	flags.DurationVar(&c.replaceAfter, "replace-after", 5*time.Minute, "how long a voter may be unreachable "+
		"before another node is promoted to replace it; 0: forever")
	flags.DurationVar(&c.forgetAfter, "forget-after", 24*time.Hour, "how long a non-voter may be unreachable before it is removed from the cluster; 0: forever")
	flags.StringVar(&c.databaseURL, "database-url", "", "Postgres URL of the event archive, or none to turn off archiving for the whole cluster (default: no archive on this node)")
	flags.StringVar(&c.databaseReadURL, "database-read-url", "", "Postgres URL for history and report queries, "+
		"such as a read replica (default: --database-url)")
	flags.StringVar(&c.archiveOverflow, "archive-overflow", "block", "what to do when too many events are "+
		"waiting to be archived: block (reject changes) or gap (leave the oldest events out of the archive)")
	flags.DurationVar(&c.archiveReplayWindow, "archive-replay-window", 15*time.Minute, "how long archived events stay in "+
		"memory, so that they can be replayed if the database loses them")
	flags.DurationVar(&c.archiveRetention, "archive-retention", 0, "how long the archive keeps events, counted "+
		"from the end of the month in which they occurred; 0: forever")
	flags.StringSliceVar(&c.proxyMetrics, "proxy-metrics", nil, "names of the proxy metrics to store, comma-separated; * is a wildcard; none: store no metrics (default: load, error, latency and health metrics)")
	flags.DurationVar(&c.proxyMetricsInterval, "proxy-metrics-interval", time.Minute, "resolution of stored proxy metrics; must be at least 10s and divide an hour evenly")
	flags.DurationVar(&c.proxyMetricsRetention, "proxy-metrics-retention", 14*24*time.Hour, "how long proxy metrics are kept, in whole days; 0: forever")
	flags.StringVar(&c.backupTo, "backup-to", "", "where the leader stores backups: a directory, or s3://BUCKET/PREFIX?endpoint=URL&region=NAME&path-style=true (default: no backups)")
	flags.DurationVar(&c.backupEvery, "backup-every", time.Hour, "interval between backups")
	flags.IntVar(&c.backupKeep, "backup-keep", 30, "number of most recent backups to keep; 0: all")
	flags.DurationVar(&c.backupKeepFor, "backup-keep-for", 0, "also keep all backups younger than this duration")
	flags.DurationVar(&c.proxyGrace, "proxy-grace", 10*time.Second, "how long a proxy may have no xDS stream before it counts as disconnected")
	flags.DurationVar(&c.proxyRetention, "proxy-retention", 7*24*time.Hour, "how long the record of a disconnected proxy is kept; 0: forever")
	c.registerOutbound(flags)
	flags.StringVar(&c.secretsKeyFile, "secrets-key-file", "", "file with the keys that encrypt secrets and "+
		"sign backups, one per line, each 32 random bytes in base64; the first key encrypts, all keys decrypt "+
		"(default: the API rejects secrets)")
	c.identity.register(flags)
	flags.IntVar(&c.callerRate, "caller-rate", 1000, "maximum API requests per second that a node accepts from one "+
		"caller; 0: unlimited. Further requests are rejected with too_many_requests. The limit applies only when "+
		"authentication is on")
	flags.StringSliceVar(&c.trustedProxies, "trusted-proxies", nil, "addresses or CIDRs of the reverse proxies in front of the REST API; X-Forwarded-For is trusted only from these (default: none)")
	flags.StringVar(&c.grafanaURL, "grafana-url", "", "URL of the Grafana instance with the cluster's dashboards, for links in the console (default: none)")
	flags.BoolVar(&c.insecure, "insecure", false, "allow listening on a non-loopback address without authentication")
	flags.BoolVar(&c.insecureXDS, "insecure-xds", false, "send secrets to proxies that have no client "+
		"certificate, even on a non-loopback address; anyone who can reach --xds-port can then read private keys")
	flags.IntVar(&c.stateBudget, "state-budget", fsm.DefaultBudget>>20, "memory quota for the configuration of all "+
		"tenants, in MiB; one tenant may use half of it; old revisions and other records have a separate quota of the "+
		"same size")
	flags.IntVar(&c.eventStreams, "event-streams", 20_000, "maximum number of concurrent event streams on a node; "+
		"one caller may use half of them. Further streams are rejected with too_many_streams")
	flags.IntVar(&c.requestLogProxies, "request-log-proxies", 200, "maximum number of a node's proxies that send "+
		"their failed and slow requests, shared equally among tenants and then fleets, or 0 for none. Further proxies "+
		"log nothing, and the figures of their sites are estimated")
	flags.DurationVar(&c.stopTimeout, "stop-timeout", 25*time.Second, "timeout for graceful shutdown after SIGTERM")
	flags.DurationVar(&c.drainTime, "drain-time", 10*time.Second, "period over which a stopping node moves its "+
		"xDS streams to other nodes; capped at half of the remaining --stop-timeout")
	flags.StringVar(&c.xdsBalance, "xds-balance", "on", "whether to move xDS streams to other nodes while this node has more than its share: on or off")
	flags.StringVar(&c.logLevel, "log-level", "info", "log level: debug, info, warn or error")
	flags.StringVar(&c.logFormat, "log-format", "", "log format: json or text (default: text on a terminal, otherwise json)")
	flags.Lookup("bootstrap-expect").DefValue = "0" // the texts have the defaults of these two
	flags.Lookup("node-id").DefValue = ""
	for _, s := range settings {
		f := flags.Lookup(s.flag)
		f.Usage += " [" + s.env + "]"
	}
	flags.String("config", "", "YAML configuration file; its keys are the names of these flags")
}

// registerOutbound defines the flags that say what the leader may connect to for tenants.
func (c *config) registerOutbound(flags *pflag.FlagSet) {
	flags.StringSliceVar(&c.acmeDirectories, "acme-directories", []string{wire.LetsEncrypt, wire.LetsEncryptStaging}, "directory URLs of the ACME "+
		"certificate authorities that tenants may order certificates from")
	flags.StringSliceVar(&c.sourceNetworks, "source-networks", nil, "networks that the leader may connect to on "+
		"behalf of tenants, for example to reach a service registry; each is a CIDR with an optional port, such as "+
		"10.0.0.0/8 or 192.168.1.5/32:8500 (default: none)")
	flags.StringSliceVar(&c.inCluster.Tenants, "in-cluster-tenants", nil, "tenants whose Kubernetes service discovery "+
		"sources may set \"address: in-cluster\" to use this node's own service account (default: none)")
	flags.StringVar(&c.inCluster.Dir, "in-cluster-dir", "/var/run/secrets/kubernetes.io/serviceaccount",
		"directory with the token and ca.crt of this node's Kubernetes service account")
}

// load completes the flags by the environment and the file, fills what was
// left to defaults and checks all of it. The error names every mistake.
func (c *config) load(flags *pflag.FlagSet, getenv func(string) string) error {
	file, err := readConfigFile(flags)
	if file == nil {
		return err
	}
	return errors.Join(err, c.loadWith(file, flags, getenv))
}

// loadWith is load for a file that is already parsed.
func (c *config) loadWith(file *configFile, flags *pflag.FlagSet, getenv func(string) string) error {
	var wrong []error
	c.origins, c.given = map[string]origin{}, map[string]string{}
	for _, s := range settings {
		if flags.Changed(s.flag) {
			c.origins[s.flag], c.given[s.flag] = origin{source: fromFlag}, flagText(flags.Lookup(s.flag))
			continue
		}
		value, from, name := getenv(s.env), origin{source: fromEnvironment}, s.env
		if value == "" {
			value, from, name = file.values[s.flag], origin{source: fromFile}, "config file: "+s.flag
		}
		if value == "" {
			continue
		}
		if err := flags.Set(s.flag, value); err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", name, err))
			from.unread = value
		}
		c.origins[s.flag], c.given[s.flag] = from, value
	}
	c.fileWarnings = append(file.warnings, c.keepIdentity(file)...)
	c.fill()
	wrong = append(wrong, c.readPKI()...)
	wrong = append(wrong, c.identity.read(c.nodeID, getenv)...)
	wrong = append(wrong, c.readKeys()...)
	wrong = append(wrong, c.readBackups()...)
	wrong = append(wrong, c.readVote()...)
	wrong = append(wrong, c.check()...)
	return errors.Join(wrong...)
}

// fill sets the defaults that depend on other settings.
func (c *config) fill() {
	if c.advertise == "" {
		c.advertise = hostname()
		if ip := net.ParseIP(c.bind); ip != nil && !ip.IsUnspecified() {
			c.advertise = c.bind
		}
	}
	if c.bootstrapExpect < 0 {
		c.bootstrapExpect = 0
		if len(c.join) == 0 {
			c.bootstrapExpect = max(1, len(c.initialMembers))
		}
	}
	if c.databaseURL == noDatabase {
		c.databaseURL, c.archiveOff = "", true
	}
	if c.databaseReadURL == "" {
		c.databaseReadURL = c.databaseURL
	}
	if c.logFormat == "" {
		c.logFormat = "json"
		if term.IsTerminal(int(os.Stderr.Fd())) {
			c.logFormat = "text"
		}
	}
}

// onLoopback reports whether only this host can reach the node.
func (c *config) onLoopback() bool {
	ip := net.ParseIP(c.bind)
	return ip != nil && ip.IsLoopback()
}

func (c *config) address(port int) string { return net.JoinHostPort(c.bind, strconv.Itoa(port)) }

func (c *config) advertised(port int) string {
	return net.JoinHostPort(c.advertise, strconv.Itoa(port))
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}
