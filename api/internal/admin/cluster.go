package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/diagnose"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// diagnose returns the cluster's report, and the details of its nodes if there are any.
func (s *Service) diagnose(ctx context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node, error) {
	if s.deps.Diagnose == nil {
		report, err := s.node.Cluster.Report(ctx)
		return report, nil, err
	}
	report, nodes := s.deps.Diagnose(ctx)
	return report, nodes, nil
}

func (s *Service) getCluster(c *rest.Call, st *fsm.State) (any, error) {
	r, details, err := s.diagnose(c.Ctx)
	if err != nil {
		return nil, err
	}
	out := wire.Cluster{
		ID: r.GetClusterId(), Epoch: r.GetEpoch(), Leader: r.GetLeader(), Term: r.GetTerm(),
		Index: r.GetIndex(), FeatureLevel: st.FeatureLevel(), Nodes: make([]wire.Node, len(r.GetNodes())), Plan: r.GetPlan(),
	}
	for i, n := range r.GetNodes() {
		out.Nodes[i] = nodeJSON(n)
		out.Nodes[i].Problem = rest.Redact(c.Principal, diagnose.NodeProblem(n, details[n.GetId()]))
		out.Nodes[i].StateAgreedAt = details[n.GetId()].StateAgreedAt.UTC()
		if n.GetHealthy() && details[n.GetId()].HasDiverged() {
			out.Nodes[i].Healthy = false
			out.Nodes[i].Reason = "its state differs"
		}
	}
	out.Archive = wire.ArchiveStatus{LastSeq: st.Seq(), ArchivedSeq: st.ArchivedSeq(), OutboxBytes: st.OutboxBytes()}
	out.Archive.State, out.Archive.Reason = s.deps.History.ArchiveState(r.GetArchive())
	if now := st.ReadOnly(); now != nil {
		out.ReadOnly = new(readOnlyJSON(now))
	}
	if b := r.GetBackup(); b != nil {
		out.Backup = backupJSON(b)
	}
	if !rest.IsClusterAdmin(c.Principal) {
		hideAddresses(&out, c.Principal)
	}
	return out, nil
}

// hideAddresses removes what only administrators of the cluster may see: where nodes, database
// and backups are.
func hideAddresses(out *wire.Cluster, from fsm.Principal) {
	for i := range out.Nodes {
		n := &out.Nodes[i]
		n.Address, n.APIAddress, n.XDSAddress, n.Reason, n.Warning = "", "", "", rest.Redact(from, n.Reason), rest.Redact(from, n.Warning)
	}
	out.Archive.Reason = rest.Redact(from, out.Archive.Reason)
	if b := out.Backup; b != nil {
		b.Target, b.Reason = "", rest.Redact(from, b.Reason)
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
		Region: n.GetRegion(), PreferLeader: n.GetPreferLeader(),
		APIAddress: n.GetApiAddress(), XDSAddress: n.GetXdsAddress(), Reason: n.GetReason(),
		Stale: n.GetStale(), Draining: n.GetDraining(), SupportedLevel: n.GetSupportedLevel(),
		CertificateExpiry: rest.Time(n.GetCertificateExpiry()), Warning: strings.Join(n.GetWarnings(), "; "),
	}
}

// member refuses the name of an unknown node.
func (s *Service) member(c *rest.Call, node string) error {
	r, err := s.node.Cluster.Report(c.Ctx)
	if err != nil {
		return err
	}
	for _, n := range r.GetNodes() {
		if n.GetId() == node {
			return nil
		}
	}
	return problem.New(wire.CodeNodeNotFound, "the control plane cluster has no node %q", node)
}

// beginAction precedes a change of the cluster that is no command, and that the leader therefore cannot
// turn back.
func (s *Service) beginAction(c *rest.Call, quorum rest.Quorum, object string) error {
	if err := s.node.ConfirmCaller(c, quorum); err != nil {
		return err
	}
	return c.BeginAction(object)
}

func (s *Service) transferLeader(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var to wire.LeaderTransfer // without a name the cluster picks the node
	d := rest.DecodeBody(raw, &to)
	d.Text("node", to.Node, rest.MaxNameBytes)
	if err := d.Err(); err != nil {
		return nil, err
	}
	if to.Node != "" {
		if err := s.member(c, to.Node); err != nil {
			return nil, err
		}
	}
	object := fmt.Sprintf("from node %s to %s", s.deps.Cluster.LeaderID(), cmp.Or(to.Node, "any other"))
	if err := s.beginAction(c, rest.QuorumRequired, object); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.TransferLeadership(c.Ctx, to.Node); err != nil {
		return nil, s.node.OutcomeUnknownError(c, err)
	}
	return &rest.Response{Body: wire.LeaderTransferred{Leader: s.deps.Cluster.LeaderID()}}, nil
}

func (s *Service) removeNode(c *rest.Call) (*rest.Response, error) {
	node := c.Param("node")
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	if err := s.member(c, node); err != nil {
		return nil, err
	}
	out := wire.NodeRemoved{Node: node, DryRun: dry, Warnings: s.strandedWithout(c.Ctx, node)}
	if dry {
		return &rest.Response{Body: out}, nil
	}
	if err := s.beginAction(c, rest.QuorumRequired, "node "+node); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.RemoveNode(c.Ctx, node); err != nil {
		return nil, s.node.OutcomeUnknownError(c, err)
	}
	return &rest.Response{Body: out}, nil
}

// strandedWithout warns of proxies that know no other node than one, or than those that have gone before.
func (s *Service) strandedWithout(ctx context.Context, node string) *[]wire.FieldError {
	report, err := s.node.Cluster.Report(ctx)
	if err != nil {
		s.node.Log.Warn("cannot check for proxies that depend on the node being removed", "node", node, "error", err)
		return nil
	}
	q := &fsmpb.StrandedQuery{}
	for _, n := range report.GetNodes() {
		if n.GetId() != node {
			q.Addresses = append(q.Addresses, n.GetXdsAddress())
		}
	}
	stranded, example := uint32(0), &fsmpb.ProxyKey{}
	answers, _ := s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Stranded{Stranded: q}})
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

func (s *Service) drainNode(c *rest.Call) (*rest.Response, error) {
	within, err := c.QueryDuration("within", maxDrain)
	if err != nil {
		return nil, err
	}
	return s.setDraining(c, true, within)
}

func (s *Service) undrainNode(c *rest.Call) (*rest.Response, error) {
	return s.setDraining(c, false, 0)
}

func (s *Service) setDraining(c *rest.Call, on bool, within time.Duration) (*rest.Response, error) {
	if err := s.member(c, c.Param("node")); err != nil {
		return nil, err
	}
	if err := s.beginAction(c, rest.QuorumOptional, "node "+c.Param("node")); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.DrainNode(c.Ctx, c.Param("node"), on, within); err != nil {
		return nil, s.node.OutcomeUnknownError(c, err)
	}
	return &rest.Response{Body: wire.NodeDraining{Node: c.Param("node"), Draining: on}}, nil
}

func (s *Service) demoteNode(c *rest.Call) (*rest.Response, error) { return s.setVoting(c, false) }

func (s *Service) undemoteNode(c *rest.Call) (*rest.Response, error) { return s.setVoting(c, true) }

func (s *Service) setVoting(c *rest.Call, willing bool) (*rest.Response, error) {
	if err := s.member(c, c.Param("node")); err != nil {
		return nil, err
	}
	if err := s.beginAction(c, rest.QuorumOptional, "node "+c.Param("node")); err != nil {
		return nil, err
	}
	if err := s.deps.Cluster.SetVoting(c.Ctx, c.Param("node"), willing); err != nil {
		return nil, s.node.OutcomeUnknownError(c, err)
	}
	return &rest.Response{Body: wire.NodeVoting{Node: c.Param("node"), Willing: willing}}, nil
}

func readOnlyJSON(r *fsmpb.ReadOnly) wire.ReadOnly {
	if r == nil {
		return wire.ReadOnly{}
	}
	return wire.ReadOnly{
		ReadOnly: true, Index: r.GetIndex(), Since: new(time.Unix(0, r.GetSince()).UTC()), By: r.GetBy(), Message: r.GetMessage(),
	}
}

func getReadOnly(_ *rest.Call, st *fsm.State) (any, error) {
	return readOnlyJSON(st.ReadOnly()), nil
}

// decodeReadOnly reads the body of a PUT of the mode. read_only is required, so that an
// empty body does not end it.
func decodeReadOnly(raw []byte, to *fsmpb.SetReadOnly) error {
	var in wire.ReadOnlySet
	d := rest.DecodeBody(raw, &in)
	to.ReadOnly, to.Message = in.ReadOnly, d.Text("message", in.Message, rest.MaxMessageBytes)
	if !d.Valid("read_only") && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "read_only", "must be set to true or false")
	}
	return d.Err()
}

func (s *Service) putReadOnly(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	command := &fsmpb.SetReadOnly{}
	if err := decodeReadOnly(raw, command); err != nil {
		return nil, err
	}
	r, err := s.node.Propose(c, raw, &fsmpb.Command{Op: &fsmpb.Command_SetReadOnly{SetReadOnly: command}})
	if err != nil {
		return nil, err
	}
	out := wire.ReadOnly{ReadOnly: command.ReadOnly, Index: r.GetIndex()}
	// The mode may have been on before: the answer shows who turned it on first.
	if now := s.node.State().ReadOnly(); command.ReadOnly && now.GetIndex() == r.GetIndex() {
		out = readOnlyJSON(now)
	}
	return &rest.Response{Body: out}, nil
}

func (s *Service) finalizeCluster(c *rest.Call) (*rest.Response, error) {
	// The leader proposes the command, so its event lacks the caller's address and credential.
	object := fmt.Sprintf("from feature level %d", s.node.State().FeatureLevel())
	if err := s.beginAction(c, rest.QuorumRequired, object); err != nil {
		return nil, err
	}
	r, err := s.deps.Cluster.Finalize(c.Ctx, c.Principal.Shown())
	if err == nil {
		err = fsm.ResultError(r)
	}
	if err != nil {
		return nil, s.node.OutcomeUnknownError(c, err)
	}
	c.Index = r.GetIndex()
	return &rest.Response{Body: wire.Finalized{FeatureLevel: s.node.State().FeatureLevel(), Index: r.GetIndex()}}, nil
}

func (s *Service) rewindTime(c *rest.Call) (*rest.Response, error) {
	r, err := s.node.Propose(c, nil, &fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
	if err != nil {
		return nil, err
	}
	return &rest.Response{Body: wire.TimeRewound{Rewound: !r.GetUnchanged(), Index: r.GetIndex()}}, nil
}
