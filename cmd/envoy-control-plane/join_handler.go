package main

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"os"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/internal/keys/keyring"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
	"github.com/org/envoy-control-plane/internal/pki"
)

// A joining node receives every setting that the inviting node has, except those in these two lists.
var (
	// nodeSettings differ between nodes, or are written by join.
	nodeSettings = []string{
		"node-id", "data-dir", "bind", "advertise", "http-port", "metrics-port", "xds-port", "raft-port", "gossip-port",
		"join", "bootstrap-expect", "initial-members", "restore", "from-cluster", "restore-unsigned", "voter", "zone",
		"pki-dir", "secrets-key-file", "gossip-key-file", "jwt-secret-file", "in-cluster-dir",
	}
	// fileSettings name files that are not copied. The operator is told about them.
	fileSettings = []string{
		"peer-cert", "peer-key", "peer-ca", "xds-cert", "xds-key", "xds-client-ca", "http-cert", "http-key", "jwks-file",
		"oidc-client-secret-file", "oidc-ca",
	}
)

// errTrusting keeps the new keys from a thief, who can sign invitations with the old node CA.
var errTrusting = errors.New("no node can join during the first step of a key rotation; " +
	"continue with `envoy-control-plane keys rotate` until the inviting node has completed Sign, and then invite again")

func isShared(name string) bool {
	return settingByFlag(name).flag != "" && !slices.Contains(nodeSettings, name) && !slices.Contains(fileSettings, name)
}

// joinNode redeems an invitation for the machine whose key has the given hash.
func (s *server) joinNode(ctx context.Context, from *fsmpb.Origin, keyHash []byte, r agentapi.JoinNodeRequest,
) (*agentapi.JoinNodeResponse, error) {
	const advice = "; create a new one with `envoy-control-plane invite`"
	cas := s.cfg.identity.cas.Current() // a reload must not give newer keys to an invitation from these
	v := verifyInvitation(cas.Nodes, r.NodeID, r.Secret)
	if v == nil {
		return nil, fsm.Refusal(fsm.CodeTokenNotFound, "the invitation was changed, or was not signed by this cluster's node CA"+advice)
	}
	if rotation.Trusting(cas) {
		return nil, &agentapi.Error{Code: agentapi.CodeRefused, Message: errTrusting.Error()}
	}
	index, err := s.cluster.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	st, err := s.cluster.WaitApplied(ctx, index)
	if err != nil {
		return nil, err
	}
	switch {
	case v.clusterID != st.Identity().GetClusterId():
		return nil, fsm.Refusal(fsm.CodeTokenNotFound, "the invitation is for another cluster, or from before this one was restored"+advice)
	case st.FeatureLevel() < fsm.LevelAgents:
		return nil, fsm.Refusal(fsm.CodeNotFinalized, "the cluster does not support invitations yet; run `ecpctl cluster finalize`")
	}
	response, err := s.joinResponse(cas)
	if err != nil {
		return nil, &agentapi.Error{Code: agentapi.CodeRefused, Message: "the inviting node cannot share its keys: " + err.Error()}
	}
	command := &fsmpb.Command{By: "invitation:" + v.nodeID, Origin: from, Op: &fsmpb.Command_RedeemInvitation{
		RedeemInvitation: &fsmpb.RedeemInvitation{
			Id: hex.EncodeToString(v.digest()), Node: v.nodeID, KeyHash: keyHash,
			IssuedAt: v.issued.UnixNano(), ExpiresAt: v.issued.Add(invitationLife).UnixNano(),
		},
	}}
	result := agentserver.DryRun(st, command) // rejections and retries stay out of the log
	if result.GetCode() == "" && !result.GetUnchanged() {
		if s.isRunning(ctx, v.nodeID) {
			return nil, fsm.Refusal(fsm.CodeIDTaken, "node %s is a running member of the cluster; stop it to replace it, "+
				"or invite another ID", v.nodeID)
		}
		if result, err = s.cluster.Propose(ctx, command); err != nil {
			return nil, err
		}
	}
	if err := fsm.ResultError(result); err != nil {
		return nil, err
	}
	return response, nil
}

// isRunning reports whether a member with the node ID responds to a probe.
func (s *server) isRunning(ctx context.Context, nodeID string) bool {
	if !slices.ContainsFunc(s.cluster.State().Membership().GetMembers(), func(m *fsmpb.Member) bool { return m.GetNode() == nodeID }) {
		return false
	}
	report, _ := s.cluster.Report(ctx)
	return slices.ContainsFunc(report.GetNodes(), func(n *fsmpb.NodeReport) bool { return n.GetId() == nodeID && n.GetReachable() })
}

// joinResponse collects the keys and settings that this node is running with.
func (s *server) joinResponse(cas *pki.CAs) (*agentapi.JoinNodeResponse, error) {
	i := &s.cfg.identity
	if s.cfg.keys == nil || len(i.gossipKeys) == 0 || len(i.jwtSecrets) == 0 {
		return nil, errors.New("it needs --secrets-key-file, --gossip-key-file and --jwt-secret-file")
	}
	files := map[string][]byte{
		nodeCAFile: cas.NodeBundle, proxyCAFile: cas.ProxyBundle, jwtSecretFile: append(bytes.Join(i.jwtSecrets, []byte("\n")), '\n'),
	}
	for _, key := range i.gossipKeys {
		files[gossipKeyFile] = append(base64.StdEncoding.AppendEncode(files[gossipKeyFile], key), '\n')
	}
	for name, ca := range map[string]*pki.CA{nodeKeyFile: cas.Nodes, proxyKeyFile: cas.Proxies} {
		der, err := x509.MarshalPKCS8PrivateKey(ca.Key())
		if err != nil {
			return nil, err
		}
		files[name] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	}
	var err error
	if files[secretsKeyFile], err = os.ReadFile(s.cfg.secretsKeyFile); err != nil { // the keyring keeps only derived keys
		return nil, err
	}
	// The file may already have the key of a rotation that this node has not noticed yet.
	if onDisk, _ := keyring.Parse(files[secretsKeyFile]); !slices.Equal(onDisk.IDs(), s.cfg.keys.IDs()) {
		return nil, errors.New("its secrets key file has changed since it started; restart it")
	}
	response := &agentapi.JoinNodeResponse{
		Files: files, Join: s.cluster.JoinAddresses(), Settings: map[string]string{"peer-tls": i.peerTLS},
	}
	for name, value := range s.cfg.given {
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
