package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/cluster/transport"
)

// A Recovery creates a working cluster from the data of one survivor, after a majority was lost for
// good. That should be the survivor whose data ends last, see NewerThan: what only other nodes had is
// gone. All entries of the survivor count as committed, even if they were not.
//
// The cluster gets a new membership and a new epoch. The epoch names the old one, so that the archive
// can continue. The cluster refuses nodes with other data, see Node.foreign, and those nodes
// stop serving, see fence.
//
// raft.RecoverCluster is not used: it works in steps, and a crash between them leaves a mixture
// of old and new.
type Recovery struct {
	*Examination
	// Voters of the new configuration.
	Voters []raft.Server
	// ID of the recovery, and of the new epoch.
	ID string
	// Token is for the same recovery on the other voters.
	Token string
	// Trial is true if ID also becomes the cluster ID, see PlanTrialRecovery.
	Trial bool
	// Unfinished: an earlier call was interrupted after its decision. Do only completes
	// it.
	Unfinished bool
	Warnings   []string

	// crash lets a test interrupt Do at a step.
	crash func(step string) error
}

// A Voter is a server of the new configuration. ID is a server id, or the node id of the
// node whose directory is recovered.
type Voter struct{ ID, Address string }

// ParseVoters reads "<node id>=<host>:<raft port>". Voters with other data directories
// need "<node id>/<incarnation>=...".
func ParseVoters(texts []string) ([]Voter, error) {
	voters := make([]Voter, 0, len(texts))
	for _, text := range texts {
		id, address, ok := strings.Cut(text, "=")
		host, port, err := net.SplitHostPort(address)
		if !ok || id == "" || err != nil || host == "" {
			return nil, fmt.Errorf("a voter must have the form <node id>=<host>:<raft port>, got %q", text)
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return nil, fmt.Errorf("voter %q: %s is not a port", text, port)
		}
		voters = append(voters, Voter{id, address})
	}
	if len(voters) == 0 {
		return nil, errors.New("no voters")
	}
	return voters, nil
}

// PlanRecovery reads a data directory, changes nothing, and returns what Do would do.
// One voter is usually enough, and the other nodes join it. Other nodes can be voters only if
// their data ends at the same index and term. They are recovered afterwards, with the token of
// this recovery.
func PlanRecovery(dir string, voters []Voter, token string) (*Recovery, error) {
	return planRecovery(dir, voters, token, false)
}

func planRecovery(dir string, voters []Voter, token string, trial bool) (*Recovery, error) {
	e, err := Examine(dir)
	if err != nil {
		return nil, err
	}
	r := &Recovery{Examination: e, Trial: trial, crash: func(string) error { return nil }}
	if e.Identity.Recovering != "" {
		r.Unfinished, r.ID = true, lastRecovery(e.Identity.Recoveries)
		r.Trial = r.ID == e.Identity.ClusterId
		if trial && !r.Trial {
			return nil, fmt.Errorf("%s has an interrupted recovery that is not a trial; nothing was changed: complete it "+
				"without --trial, and then repeat this command before you start the node", dir)
		}
		return r, nil
	}
	if !e.Sound() {
		return nil, fmt.Errorf("%s is corrupt (run \"envoy-control-plane doctor --data-dir %s\" for details): "+
			"recover from another surviving node, or from a backup", dir, dir)
	}
	if e.State.Identity().GetClusterId() == "" {
		return nil, fmt.Errorf("%s contains no cluster data", dir)
	}
	for _, v := range voters {
		server, err := r.server(v)
		if err != nil {
			return nil, fmt.Errorf("voter %s: %w", v.ID, err)
		}
		r.Voters = append(r.Voters, server)
	}
	slices.SortFunc(r.Voters, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	if err := r.check(); err != nil {
		return nil, err
	}
	return r, r.computeID(token)
}

// server resolves a Voter.
func (r *Recovery) server(v Voter) (raft.Server, error) {
	id := v.ID
	switch {
	case id == r.Identity.NodeId:
		id = r.ServerID()
	case !strings.Contains(id, "/"):
		return raft.Server{}, fmt.Errorf("a node other than the local one must be specified as %s/<incarnation>; to see its "+
			"incarnation id, run \"envoy-control-plane doctor\" on that node's data directory", id)
	case nodeOf(id) == r.Identity.NodeId && id != r.ServerID():
		return raft.Server{}, fmt.Errorf("wrong incarnation id: this data directory belongs to %s", r.ServerID())
	case !r.isMember(id):
		return raft.Server{}, errors.New("the node is not a member of the cluster: leave it out of --voters, and let it join after the recovery")
	}
	return raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: transport.Address(id, v.Address)}, nil
}

// isMember reports whether a server is in the old configuration.
func (r *Recovery) isMember(serverID string) bool {
	return slices.ContainsFunc(r.Configuration.Servers, func(s raft.Server) bool { return string(s.ID) == serverID })
}

func (r *Recovery) check() error {
	ids := map[raft.ServerID]bool{}
	for _, v := range r.Voters {
		if ids[v.ID] {
			return fmt.Errorf("%s is listed twice", v.ID)
		}
		ids[v.ID] = true
	}
	if !ids[raft.ServerID(r.ServerID())] {
		return fmt.Errorf("the node that owns this directory, %s, must be among the voters", r.Identity.NodeId)
	}
	if !r.isMember(r.ServerID()) {
		r.Warnings = append(r.Warnings, r.ServerID()+" is not a cluster member according to its own data directory, so its data may be outdated")
	}
	if len(r.Voters)%2 == 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("with %d voters, a quorum requires %d of them; an odd number of voters is better", len(r.Voters), len(r.Voters)/2+1))
	}
	return nil
}

// computeID computes the id of the recovery. With the same token, another voter gets the
// same id only if its data ends at the same index and term and the list of voters is the
// same. Otherwise a majority could lack entries that another voter has.
func (r *Recovery) computeID(token string) error {
	seed, want, given := strings.Cut(token, "-")
	if token == "" {
		seed = randomID(8)
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "%s\n%s\n%s\n%d\n%d\n", seed, r.Identity.ClusterId, strings.Join(r.Identity.Recoveries, ","), r.LastTerm, r.LastIndex)
	for _, v := range r.Voters {
		fmt.Fprintln(sum, v.ID, v.Address)
	}
	if r.Trial {
		fmt.Fprintln(sum, "trial")
	}
	r.ID = hex.EncodeToString(sum.Sum(nil)[:8])
	r.Token = seed + "-" + r.ID
	if token != "" && (!given || want != r.ID) {
		return fmt.Errorf("this node does not match recovery %s: either --trial or the list of voters differs, or this node's "+
			"Raft log (last index %d, term %d) does not end where the first recovered node's log did; a node with a "+
			"shorter log cannot be a voter, so move its data directory aside and let it join as a new member", want, r.LastIndex, r.LastTerm)
	}
	return nil
}

// NewMembers returns the new configuration.
func (r *Recovery) NewMembers() []Member { return membersOf(r.Voters) }

// Do carries out the recovery. If it is interrupted before it writes node.json, nothing
// has changed. After that write, the next call or the next start of the node completes
// it.
func (r *Recovery) Do(log *slog.Logger) (err error) {
	s, err := store.Open(r.Dir, store.Options{Damaged: func(error) {}, Log: newRaftLog(log)})
	if errors.Is(err, store.ErrInUse) {
		return fmt.Errorf("%s is in use by a running node, stop it first: %w", r.Dir, err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	ident, err := readIdentity(r.Dir)
	if err != nil {
		return err
	}
	if !r.Unfinished {
		if err := r.decide(s, ident); err != nil {
			return err
		}
	}
	if err := r.crash("decided"); err != nil {
		return err
	}
	return finishRecovery(s, ident)
}

// decide stages the new state, then writes the decision to node.json.
func (r *Recovery) decide(s *store.Stores, ident *identity) error {
	index, err := s.Log.LastIndex()
	if err != nil {
		return fmt.Errorf("last index: %w", err)
	}
	if index != r.Last || !slices.Equal(ident.get().Recoveries, r.Identity.Recoveries) || ident.get().Recovering != "" {
		return fmt.Errorf("the data directory %s has changed since the recovery was planned", r.Dir)
	}
	clusterID := r.State.Identity().GetClusterId()
	earlier := r.Identity.Recoveries
	if r.Trial {
		clusterID = r.ID
		earlier = nil // or the copy would announce them to the original cluster
	}
	snapshot, err := store.Stage(r.Dir, raft.SnapshotMeta{
		Index: r.LastIndex, Term: r.LastTerm,
		Configuration: raft.Configuration{Servers: r.Voters}, ConfigurationIndex: 1,
	}, r.State.RecoveredAs(clusterID, r.ID))
	if err != nil {
		return err
	}
	if err := r.record(); err != nil {
		return err
	}
	if err := r.crash("staged"); err != nil {
		return err
	}
	return ident.update(func(id *clusterpb.Identity) error {
		id.ClusterId, id.Promise = clusterID, nil
		id.Recoveries = append(slices.Clone(earlier), r.ID)
		id.Recovering = snapshot
		id.Removed = false // the cluster that removed it no longer exists
		return nil
	})
}

// finishRecovery installs the staged snapshot of a recovery that was decided.
func finishRecovery(s *store.Stores, ident *identity) error {
	id := ident.get().Recovering
	if id == "" {
		return nil
	}
	if err := s.Adopt(id); err != nil {
		return fmt.Errorf("finish the recovery: %w", err)
	}
	return ident.update(func(id *clusterpb.Identity) error {
		id.Recovering = ""
		return nil
	})
}
