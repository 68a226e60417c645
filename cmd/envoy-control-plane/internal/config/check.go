package config

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/outbound"
)

func (c *Config) readKeys() []error {
	if c.SecretsKeyFile == "" {
		return nil
	}
	raw, err := c.Identity.readPrivate("--secrets-key-file", c.SecretsKeyFile)
	if err != nil {
		return []error{fmt.Errorf("--secrets-key-file: %w", err)}
	}
	defer clear(raw)
	if c.Keys, err = keyring.Parse(raw); err != nil {
		return []error{fmt.Errorf("--secrets-key-file %s: %w", c.SecretsKeyFile, err)}
	}
	return nil
}

// readVote parses --voter.
func (c *Config) readVote() []error {
	if c.vote == voteInitial {
		c.voter = slices.Contains(c.initialMembers, c.NodeID)
		if len(c.initialMembers) == 0 {
			return []error{errors.New("--voter: initial requires --initial-members")}
		}
		return nil
	}
	var err error
	if c.voter, err = strconv.ParseBool(c.vote); err != nil {
		return []error{fmt.Errorf("--voter: must be true, false or initial, got %q", c.vote)}
	}
	return nil
}

// check returns all mistakes in the configuration.
func (c *Config) check() []error {
	var (
		wrong []error
		err   error
	)
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	node := ClusterConfig(c)
	for _, err := range node.Validate() {
		mistake("--%w", err)
	}
	wrong = append(wrong, c.checkPorts()...)
	wrong = append(wrong, c.checkBackups()...)
	wrong = append(wrong, c.checkMetrics()...)
	if c.ArchiveOverflow != "block" && c.ArchiveOverflow != "gap" {
		mistake("--archive-overflow: must be block or gap, got %q", c.ArchiveOverflow)
	}
	if c.stateBudget < 1 {
		mistake("--state-budget: must be at least 1 MiB, got %d", c.stateBudget)
	}
	if c.ArchiveRetention < 0 {
		mistake("--archive-retention: must not be negative, got %s", c.ArchiveRetention)
	}
	if c.ArchiveReplayWindow <= 0 {
		mistake("--archive-replay-window: must be positive, got %s", c.ArchiveReplayWindow)
	}
	if c.ProxyGrace < 0 {
		mistake("--proxy-grace: must not be negative, got %s", c.ProxyGrace)
	}
	if c.ProxyRetention < 0 {
		mistake("--proxy-retention: must not be negative, got %s", c.ProxyRetention)
	}
	if c.RequestLogProxies < 0 {
		mistake("--request-log-proxies: must not be negative, got %d", c.RequestLogProxies)
	}
	if c.EventStreams <= 0 {
		mistake("--event-streams: must be positive, got %d", c.EventStreams)
	}
	if c.StopTimeout <= 0 {
		mistake("--stop-timeout: must be positive, got %s", c.StopTimeout)
	}
	if c.DrainTime <= 0 {
		mistake("--drain-time: must be positive, got %s", c.DrainTime)
	}
	if c.XDSBalance != "on" && c.XDSBalance != "off" {
		mistake("--xds-balance: must be on or off, got %q", c.XDSBalance)
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.LogLevel) {
		mistake("--log-level: must be debug, info, warn or error, got %q", c.LogLevel)
	}
	if c.LogFormat != "json" && c.LogFormat != "text" {
		mistake("--log-format: must be json or text, got %q", c.LogFormat)
	}
	if _, err := pgxpool.ParseConfig(c.DatabaseURL); c.DatabaseURL != "" && err != nil {
		mistake("--database-url: %w", err)
	}
	if _, err := pgxpool.ParseConfig(c.DatabaseReadURL); c.DatabaseReadURL != c.DatabaseURL && err != nil {
		mistake("--database-read-url: %w", err)
	}
	if c.DatabaseURL == "" && c.DatabaseReadURL != "" {
		mistake("--database-read-url: requires --database-url")
	}
	if c.CallerRate < 0 {
		mistake("--caller-rate: must not be negative, got %d", c.CallerRate)
	}
	if c.Trusted, err = parseNetworks(c.trustedProxies); err != nil {
		mistake("--trusted-proxies: %w", err)
	}
	if c.Networks, err = outbound.ParseNetworks(c.sourceNetworks); err != nil {
		mistake("--source-networks: %w", err)
	}
	if u, err := url.Parse(c.GrafanaURL); c.GrafanaURL != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		mistake("--grafana-url: must be an http:// or https:// URL, got %q", c.GrafanaURL)
	}
	return append(wrong, c.checkReach()...)
}

// checkReach refuses what is safe only while no other host reaches the node.
func (c *Config) checkReach() []error {
	if c.OnLoopback() {
		return nil
	}
	wrong := slices.Clone(c.Identity.Weak)
	if !c.Identity.Authenticates() && !c.insecure {
		wrong = append(wrong, fmt.Errorf("--bind: %s is reachable from other hosts, but authentication is off; "+
			"set JWT_SECRET, --jwt-secret-file or --jwks-url to turn it on, or use --insecure", c.Bind))
	}
	wrong = append(wrong, c.checkTLSChosen()...)
	if c.SecretsKeyFile != "" && c.Identity.Proxies == nil && !c.InsecureXDS {
		wrong = append(wrong, fmt.Errorf("--secrets-key-file: the bind address %s is reachable from other hosts, and anyone who "+
			"can reach port %d can read the proxies' secrets; set --xds-tls, or --insecure-xds if only proxies can "+
			"reach the port", c.Bind, c.XDSPort))
	}
	return wrong
}

func (c *Config) checkMetrics() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if err := rollup.CheckAllow(c.proxyMetrics); err != nil {
		mistake("--proxy-metrics: %w", err)
	}
	if err := rollup.CheckInterval(c.ProxyMetricsInterval); err != nil {
		mistake("--proxy-metrics-interval: %w", err)
	}
	if c.ProxyMetricsMaxGiB < 0 || c.ProxyMetricsMaxGiB > math.MaxInt32 {
		mistake("--proxy-metrics-max-gib: must be between 0 and %d, got %d", math.MaxInt32, c.ProxyMetricsMaxGiB)
	}
	if c.ProxyMetricsRetention < 0 {
		mistake("--proxy-metrics-retention: must not be negative, got %s", c.ProxyMetricsRetention)
	}
	return wrong
}

func (c *Config) checkBackups() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if c.BackupEvery < time.Second {
		mistake("--backup-every: must be at least 1s, got %s", c.BackupEvery)
	}
	if c.BackupKeep < 0 {
		mistake("--backup-keep: must not be negative, got %d", c.BackupKeep)
	}
	if c.BackupKeepFor < 0 {
		mistake("--backup-keep-for: must not be negative, got %s", c.BackupKeepFor)
	}
	if c.BackupKeep == 0 && c.BackupKeepFor > 0 {
		mistake("--backup-keep-for: has no effect, because --backup-keep 0 keeps all backups")
	}
	return wrong
}

func (c *Config) checkPorts() []error {
	var wrong []error
	taken := map[int]string{}
	for _, p := range []struct {
		flag string
		port int
	}{
		{"--http-port", c.HTTPPort},
		{"--metrics-port", c.MetricsPort},
		{"--xds-port", c.XDSPort},
		{"--raft-port", c.RaftPort},
		{"--gossip-port", c.GossipPort},
	} {
		if p.port < 1 || p.port > 65535 {
			wrong = append(wrong, fmt.Errorf("%s: must be between 1 and 65535, got %d", p.flag, p.port))
		}
		if other, ok := taken[p.port]; ok {
			wrong = append(wrong, fmt.Errorf("%s: port %d is already used by %s", p.flag, p.port, other))
		}
		taken[p.port] = p.flag
	}
	return wrong
}

// CheckValues validates settings as serve would, apart from requiring authentication and TLS modes.
func CheckValues(values map[string]string) error {
	c := &Config{}
	flags := ServeFlags(c)
	c.insecure, c.bootstrapExpect = true, 0
	return c.LoadWith(&File{values: values, untyped: values}, flags, func(string) string { return "" })
}
