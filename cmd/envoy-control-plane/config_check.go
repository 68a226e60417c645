package main

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/org/envoy-control-plane/archive/rollup"
	"github.com/org/envoy-control-plane/cluster/backup"
	"github.com/org/envoy-control-plane/cluster/outbound"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
)

func (c *config) readKeys() []error {
	if c.secretsKeyFile == "" {
		return nil
	}
	raw, err := c.identity.readPrivate("--secrets-key-file", c.secretsKeyFile)
	if err != nil {
		return []error{fmt.Errorf("--secrets-key-file: %w", err)}
	}
	defer clear(raw)
	if c.keys, err = keyring.Parse(raw); err != nil {
		return []error{fmt.Errorf("--secrets-key-file %s: %w", c.secretsKeyFile, err)}
	}
	return nil
}

// readBackups parses --backup-to.
func (c *config) readBackups() []error {
	if c.backupTo == "" {
		return nil
	}
	var err error
	if c.backupTarget, err = backup.ParseTarget(c.backupTo); err != nil {
		return []error{fmt.Errorf("--backup-to: %w", err)}
	}
	return nil
}

// readVote parses --voter.
func (c *config) readVote() []error {
	if c.vote == voteInitial {
		c.voter = slices.Contains(c.initialMembers, c.nodeID)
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
func (c *config) check() []error {
	var (
		wrong []error
		err   error
	)
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	node := clusterConfig(c)
	for _, err := range node.Validate() {
		mistake("--%w", err)
	}
	wrong = append(wrong, c.checkPorts()...)
	wrong = append(wrong, c.checkBackups()...)
	wrong = append(wrong, c.checkMetrics()...)
	if c.archiveOverflow != "block" && c.archiveOverflow != "gap" {
		mistake("--archive-overflow: must be block or gap, got %q", c.archiveOverflow)
	}
	if c.stateBudget < 1 {
		mistake("--state-budget: must be at least 1 MiB, got %d", c.stateBudget)
	}
	if c.archiveRetention < 0 {
		mistake("--archive-retention: must not be negative, got %s", c.archiveRetention)
	}
	if c.archiveReplayWindow <= 0 {
		mistake("--archive-replay-window: must be positive, got %s", c.archiveReplayWindow)
	}
	if c.proxyGrace < 0 {
		mistake("--proxy-grace: must not be negative, got %s", c.proxyGrace)
	}
	if c.proxyRetention < 0 {
		mistake("--proxy-retention: must not be negative, got %s", c.proxyRetention)
	}
	if c.requestLogProxies < 0 {
		mistake("--request-log-proxies: must not be negative, got %d", c.requestLogProxies)
	}
	if c.eventStreams <= 0 {
		mistake("--event-streams: must be positive, got %d", c.eventStreams)
	}
	if c.stopTimeout <= 0 {
		mistake("--stop-timeout: must be positive, got %s", c.stopTimeout)
	}
	if c.drainTime <= 0 {
		mistake("--drain-time: must be positive, got %s", c.drainTime)
	}
	if c.xdsBalance != "on" && c.xdsBalance != "off" {
		mistake("--xds-balance: must be on or off, got %q", c.xdsBalance)
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.logLevel) {
		mistake("--log-level: must be debug, info, warn or error, got %q", c.logLevel)
	}
	if c.logFormat != "json" && c.logFormat != "text" {
		mistake("--log-format: must be json or text, got %q", c.logFormat)
	}
	if _, err := pgxpool.ParseConfig(c.databaseURL); c.databaseURL != "" && err != nil {
		mistake("--database-url: %w", err)
	}
	if _, err := pgxpool.ParseConfig(c.databaseReadURL); c.databaseReadURL != c.databaseURL && err != nil {
		mistake("--database-read-url: %w", err)
	}
	if c.databaseURL == "" && c.databaseReadURL != "" {
		mistake("--database-read-url: requires --database-url")
	}
	if c.callerRate < 0 {
		mistake("--caller-rate: must not be negative, got %d", c.callerRate)
	}
	if c.trusted, err = parseNetworks(c.trustedProxies); err != nil {
		mistake("--trusted-proxies: %w", err)
	}
	if c.networks, err = outbound.ParseNetworks(c.sourceNetworks); err != nil {
		mistake("--source-networks: %w", err)
	}
	if u, err := url.Parse(c.grafanaURL); c.grafanaURL != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		mistake("--grafana-url: must be an http:// or https:// URL, got %q", c.grafanaURL)
	}
	return append(wrong, c.checkReach()...)
}

// checkReach refuses what is safe only while no other host reaches the node.
func (c *config) checkReach() []error {
	if c.onLoopback() {
		return nil
	}
	wrong := slices.Clone(c.identity.weak)
	if !c.identity.authenticates() && !c.insecure {
		wrong = append(wrong, fmt.Errorf("--bind: %s is reachable from other hosts, but authentication is off; "+
			"set JWT_SECRET, --jwt-secret-file or --jwks-url to turn it on, or use --insecure", c.bind))
	}
	if c.secretsKeyFile != "" && c.identity.proxies == nil && !c.insecureXDS {
		wrong = append(wrong, fmt.Errorf("--secrets-key-file: the bind address %s is reachable from other hosts, and anyone who "+
			"can reach port %d can read the proxies' secrets; set --xds-tls, or --insecure-xds if only proxies can "+
			"reach the port", c.bind, c.xdsPort))
	}
	return wrong
}

func (c *config) checkMetrics() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if err := rollup.CheckAllow(c.proxyMetrics); err != nil {
		mistake("--proxy-metrics: %w", err)
	}
	if err := rollup.CheckInterval(c.proxyMetricsInterval); err != nil {
		mistake("--proxy-metrics-interval: %w", err)
	}
	if c.proxyMetricsRetention < 0 {
		mistake("--proxy-metrics-retention: must not be negative, got %s", c.proxyMetricsRetention)
	}
	return wrong
}

func (c *config) checkBackups() []error {
	var wrong []error
	mistake := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if c.backupEvery < time.Second {
		mistake("--backup-every: must be at least 1s, got %s", c.backupEvery)
	}
	if c.backupKeep < 0 {
		mistake("--backup-keep: must not be negative, got %d", c.backupKeep)
	}
	if c.backupKeepFor < 0 {
		mistake("--backup-keep-for: must not be negative, got %s", c.backupKeepFor)
	}
	if c.backupKeep == 0 && c.backupKeepFor > 0 {
		mistake("--backup-keep-for: has no effect, because --backup-keep 0 keeps all backups")
	}
	return wrong
}

func (c *config) checkPorts() []error {
	var wrong []error
	taken := map[int]string{}
	for _, p := range []struct {
		flag string
		port int
	}{
		{"--http-port", c.httpPort},
		{"--metrics-port", c.metricsPort},
		{"--xds-port", c.xdsPort},
		{"--raft-port", c.raftPort},
		{"--gossip-port", c.gossipPort},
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
