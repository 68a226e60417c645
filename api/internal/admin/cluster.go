package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// diagnose returns the cluster's report, and the details of its nodes if there are any.
func (s *Server) diagnose(ctx context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node, error) {
	if s.deps.Diagnose == nil {
		report, err := s.deps.Cluster.Report(ctx)
		return report, nil, err
	}
	report, nodes := s.deps.Diagnose(ctx)
	return report, nodes, nil
}

func getCluster(s *Server, c *call, st *fsm.State) (any, error) {
	r, details, err := s.diagnose(c.ctx)
	if err != nil {
		return nil, err
	}
	out := wire.Cluster{
		ID: r.GetClusterId(), Epoch: r.GetEpoch(), Leader: r.GetLeader(), Term: r.GetTerm(),
		Index: r.GetIndex(), FeatureLevel: st.FeatureLevel(), Nodes: make([]wire.Node, len(r.GetNodes())), Plan: r.GetPlan(),
	}
	for i, n := range r.GetNodes() {
		out.Nodes[i] = nodeJSON(n)
		out.Nodes[i].Problem = detailFor(c.principal, nodeProblem(n, details[n.GetId()]))
	}
	out.Archive = wire.ArchiveStatus{LastSeq: st.Seq(), ArchivedSeq: st.ArchivedSeq(), OutboxBytes: st.OutboxBytes()}
	out.Archive.State, out.Archive.Reason = s.archiveState(r.GetArchive())
	if now := st.ReadOnly(); now != nil {
		out.ReadOnly = new(readOnlyJSON(now))
	}
	if b := r.GetBackup(); b != nil {
		out.Backup = backupJSON(b)
	}
	if !administers(c.principal) {
		hideAddresses(&out, c.principal)
	}
	return out, nil
}

// hideAddresses removes what only administrators of the cluster may see: where nodes, database
// and backups are.
func hideAddresses(out *wire.Cluster, from fsm.Principal) {
	for i := range out.Nodes {
		n := &out.Nodes[i]
		n.Address, n.APIAddress, n.XDSAddress, n.Reason, n.Warning = "", "", "", detailFor(from, n.Reason), detailFor(from, n.Warning)
	}
	out.Archive.Reason = detailFor(from, out.Archive.Reason)
	if b := out.Backup; b != nil {
		b.Target, b.Reason = "", detailFor(from, b.Reason)
	}
}

func backupJSON(b *fsmpb.BackupReport) *wire.BackupStatus {
	out := &wire.BackupStatus{State: backupStates[b.GetState()], Target: b.GetTarget(), Reason: b.GetReason()}
	if b.GetName() != "" {
		out.Last = &wire.StoredBackup{
			Name: b.GetName(), At: time.Unix(0, b.GetAt()).UTC(), Index: b.GetIndex(), Bytes: b.GetBytes(),
		}
	}
	return out
}

var backupStates = map[fsmpb.BackupReport_State]string{
	fsmpb.BackupReport_OK: wire.BackupOK, fsmpb.BackupReport_FAILING: wire.BackupFailing, fsmpb.BackupReport_OVERDUE: wire.BackupOverdue,
}

func nodeJSON(n *fsmpb.NodeReport) wire.Node {
	role := wire.RoleNonvoter
	if n.GetVoter() {
		role = wire.RoleVoter
	}
	return wire.Node{
		ID: n.GetId(), Address: n.GetAddress(), Role: role, Leader: n.GetLeader(), Healthy: n.GetHealthy(),
		Applied: n.GetApplied(), Streams: n.GetStreams(), Build: n.GetBuild(), Zone: n.GetZone(),
		APIAddress: n.GetApiAddress(), XDSAddress: n.GetXdsAddress(), Reason: n.GetReason(),
		Stale: n.GetStale(), Draining: n.GetDraining(), SupportedLevel: n.GetSupportedLevel(),
		CertificateExpiry: instantJSON(n.GetCertificateExpiry()), Warning: strings.Join(n.GetWarnings(), "; "),
	}
}

// member refuses the name of an unknown node.
func (s *Server) member(c *call, node string) error {
	r, err := s.deps.Cluster.Report(c.ctx)
	if err != nil {
		return err
	}
	for _, n := range r.GetNodes() {
		if n.GetId() == node {
			return nil
		}
	}
	return refuse(wire.CodeNodeNotFound, "the control plane cluster has no node %q", node)
}

func (s *Server) transferLeader(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var to wire.LeaderTransfer // without a name the cluster picks the node
	d := decodeBody(raw, &to)
	d.Text("node", to.Node, maxNameBytes)
	if err := d.Err(); err != nil {
		return nil, err
	}
	if to.Node != "" {
		if err := s.member(c, to.Node); err != nil {
			return nil, err
		}
	}
	if err := s.deps.Cluster.TransferLeadership(c.ctx, to.Node); err != nil {
		return nil, s.outcomeUnknown(c, err)
	}
	return &answer{body: wire.LeaderTransferred{Leader: s.deps.Cluster.LeaderID()}}, nil
}

func (s *Server) removeNode(c *call) (*answer, error) {
	node := c.param("node")
	dry, err := c.flag("dry_run")
	if err != nil {
		return nil, err
	}
	if err := s.member(c, node); err != nil {
		return nil, err
	}
	out := wire.NodeRemoved{Node: node, DryRun: dry, Warnings: s.strandedWithout(c.ctx, node)}
	if dry {
		return &answer{body: out}, nil
	}
	if err := s.deps.Cluster.RemoveNode(c.ctx, node); err != nil {
		return nil, s.outcomeUnknown(c, err)
	}
	return &answer{body: out}, nil
}

// strandedWithout warns of proxies that know no other node than one, or than those that have gone before.
func (s *Server) strandedWithout(ctx context.Context, node string) *[]wire.FieldError {
	report, err := s.deps.Cluster.Report(ctx)
	if err != nil {
		s.log.Warn("cannot check for proxies that depend on the node being removed", "node", node, "error", err)
		return nil
	}
	q := &fsmpb.StrandedQuery{}
	for _, n := range report.GetNodes() {
		if n.GetId() != node {
			q.Addresses = append(q.Addresses, n.GetXdsAddress())
		}
	}
	stranded, example := uint32(0), &fsmpb.ProxyKey{}
	answers, _ := s.gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Stranded{Stranded: q}})
	for _, a := range answers {
		if n := a.GetStranded().GetProxies(); n > 0 {
			stranded, example = stranded+n, a.GetStranded().GetFirst()[0]
		}
	}
	if stranded == 0 {
		return nil
	}
	return &[]wire.FieldError{{Detail: fmt.Sprintf("the node being removed is the only control plane node in the bootstrap of some proxies (%d in total, including %q in tenant %q); "+
		"give these proxies a new bootstrap, preferably with a DNS name that resolves to all nodes",
		stranded, example.GetId(), example.GetTenant())}}
}

// maxDrain is the longest period over which a drain may be spread.
const maxDrain = time.Hour

func (s *Server) drainNode(c *call) (*answer, error) {
	within, err := c.duration("within", maxDrain)
	if err != nil {
		return nil, err
	}
	return s.setDraining(c, true, within)
}

func (s *Server) undrainNode(c *call) (*answer, error) { return s.setDraining(c, false, 0) }

func (s *Server) setDraining(c *call, on bool, within time.Duration) (*answer, error) {
	if err := s.member(c, c.param("node")); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.DrainNode(c.ctx, c.param("node"), on, within); err != nil {
		return nil, s.outcomeUnknown(c, err)
	}
	return &answer{body: wire.NodeDraining{Node: c.param("node"), Draining: on}}, nil
}

func (s *Server) demoteNode(c *call) (*answer, error) { return s.setVoting(c, false) }

func (s *Server) undemoteNode(c *call) (*answer, error) { return s.setVoting(c, true) }

func (s *Server) setVoting(c *call, willing bool) (*answer, error) {
	if err := s.member(c, c.param("node")); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.SetVoting(c.ctx, c.param("node"), willing); err != nil {
		return nil, s.outcomeUnknown(c, err)
	}
	return &answer{body: wire.NodeVoting{Node: c.param("node"), Willing: willing}}, nil
}

func readOnlyJSON(r *fsmpb.ReadOnly) wire.ReadOnly {
	if r == nil {
		return wire.ReadOnly{}
	}
	return wire.ReadOnly{
		ReadOnly: true, Index: r.GetIndex(), Since: new(time.Unix(0, r.GetSince()).UTC()), By: r.GetBy(), Message: r.GetMessage(),
	}
}

func getReadOnly(_ *Server, _ *call, st *fsm.State) (any, error) {
	return readOnlyJSON(st.ReadOnly()), nil
}

// decodeReadOnly reads the body of a PUT of the mode. read_only is required, so that an
// empty body does not end it.
func decodeReadOnly(raw []byte, to *fsmpb.SetReadOnly) error {
	var in wire.ReadOnlySet
	d := decodeBody(raw, &in)
	to.ReadOnly, to.Message = in.ReadOnly, d.Text("message", in.Message, maxMessageBytes)
	if !d.Valid("read_only") && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "read_only", "must be set to true or false")
	}
	return d.Err()
}

func (s *Server) putReadOnly(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	command := &fsmpb.SetReadOnly{}
	if err := decodeReadOnly(raw, command); err != nil {
		return nil, err
	}
	r, err := s.propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_SetReadOnly{SetReadOnly: command}})
	if err != nil {
		return nil, err
	}
	out := wire.ReadOnly{ReadOnly: command.ReadOnly, Index: r.GetIndex()}
	// The mode may have been on before: the answer shows who turned it on first.
	if now := s.deps.Cluster.State().ReadOnly(); command.ReadOnly && now.GetIndex() == r.GetIndex() {
		out = readOnlyJSON(now)
	}
	return &answer{body: out}, nil
}

func (s *Server) finalizeCluster(c *call) (*answer, error) {
	r, err := s.deps.Cluster.Finalize(c.ctx, c.principal.Shown())
	if err == nil {
		err = fsm.ResultError(r)
	}
	if err != nil {
		return nil, s.outcomeUnknown(c, err)
	}
	c.index = r.GetIndex()
	return &answer{body: wire.Finalized{FeatureLevel: s.deps.Cluster.State().FeatureLevel(), Index: r.GetIndex()}}, nil
}

func (s *Server) rewindTime(c *call) (*answer, error) {
	r, err := s.propose(c, nil, &fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
	if err != nil {
		return nil, err
	}
	return &answer{body: wire.TimeRewound{Rewound: !r.GetUnchanged(), Index: r.GetIndex()}}, nil
}
