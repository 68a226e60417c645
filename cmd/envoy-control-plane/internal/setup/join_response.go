package setup

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"os"
	"slices"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/pki"
)

// A joining node receives every setting that the inviting node has, except those in these two lists.
var (
	// nodeSettings differ between nodes, or are written by join.
	nodeSettings = []string{
		"node-id", "data-dir", "bind", "advertise", "http-port", "metrics-port", "xds-port", "raft-port", "gossip-port",
		"join", "bootstrap-expect", "initial-members", "restore", "from-cluster", "restore-unsigned", "voter",
		"region", "zone", "prefer-leader",
		"pki-dir", "secrets-key-file", "gossip-key-file", "jwt-secret-file", "in-cluster-dir",
	}
	// fileSettings name files that are not copied. The operator is told about them.
	fileSettings = []string{
		"peer-cert", "peer-key", "peer-ca", "xds-cert", "xds-key", "xds-client-ca", "http-cert", "http-key", "jwks-file",
		"oidc-client-secret-file", "oidc-ca",
	}
)

// ErrTrusting keeps the new keys from a thief, who can sign invitations with the old node CA.
var ErrTrusting = errors.New("no node can join during the first step of a key rotation; " +
	"continue with `envoy-control-plane keys rotate` until the inviting node has completed Sign, and then invite again")

func isShared(name string) bool {
	return settingByFlag(name).Flag != "" && !slices.Contains(nodeSettings, name) && !slices.Contains(fileSettings, name)
}

// JoinResponse collects the keys and settings that this node is running with.
func JoinResponse(c *config.Config, cas *pki.CAs, join []string) (*agentapi.JoinNodeResponse, error) {
	i := &c.Identity
	if c.Keys == nil || len(i.GossipKeys) == 0 || len(i.JWTSecrets) == 0 {
		return nil, errors.New("it needs --secrets-key-file, --gossip-key-file and --jwt-secret-file")
	}
	files := map[string][]byte{
		nodeCAFile: cas.NodeBundle, proxyCAFile: cas.ProxyBundle, jwtSecretFile: append(bytes.Join(i.JWTSecrets, []byte("\n")), '\n'),
	}
	for _, key := range i.GossipKeys {
		files[gossipKeyFile] = append(base64.StdEncoding.AppendEncode(files[gossipKeyFile], key), '\n')
	}
	for name, ca := range map[string]*pki.Authority{nodeKeyFile: cas.Nodes, proxyKeyFile: cas.Proxies} {
		der, err := x509.MarshalPKCS8PrivateKey(ca.Key())
		if err != nil {
			return nil, err
		}
		files[name] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	}
	var err error
	if files[secretsKeyFile], err = os.ReadFile(c.SecretsKeyFile); err != nil { // the keyring keeps only derived keys
		return nil, err
	}
	// The file may already have the key of a rotation that this node has not noticed yet.
	if onDisk, _ := keyring.Parse(files[secretsKeyFile]); !slices.Equal(onDisk.IDs(), c.Keys.IDs()) {
		return nil, errors.New("its secrets key file has changed since it started; restart it")
	}
	response := &agentapi.JoinNodeResponse{
		Files: files, Join: join, Settings: map[string]string{"peer-tls": i.PeerTLS},
	}
	for name, value := range c.Given {
		if isShared(name) {
			response.Settings[name] = value
		} else if slices.Contains(fileSettings, name) {
			response.NotCopied = append(response.NotCopied, name)
		}
	}
	for _, name := range []string{"PGPASSWORD", "PGPASSFILE", "PGSSLMODE", "PGSSLROOTCERT", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		if os.Getenv(name) != "" {
			response.NotCopied = append(response.NotCopied, name)
		}
	}
	slices.Sort(response.NotCopied)
	return response, nil
}
