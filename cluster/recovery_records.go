package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/store"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// recordsFile, in the data directory, has what the node knows about recoveries. It is separate from
// identityFile, in which earlier releases accept no unknown fields.
const recordsFile = "recoveries.json"

// maxRecords limits each list in recordsFile, and the notices that a node considers.
const maxRecords = 32

// readRecoveryRecords returns empty records if the file does not exist.
func readRecoveryRecords(dir string) (*clusterpb.RecoveryRecords, error) {
	path := filepath.Join(dir, recordsFile)
	records := &clusterpb.RecoveryRecords{}
	body, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return records, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the recovery records: %w", err)
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, records); err != nil {
		return nil, fmt.Errorf("%s is corrupt (%w): if the cluster was recovered without this node, move the data "+
			"directory aside; otherwise, delete the file", path, err)
	}
	return records, nil
}

func writeRecoveryRecords(dir string, records *clusterpb.RecoveryRecords) error {
	body, err := protojson.MarshalOptions{Multiline: true}.Marshal(records)
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, recordsFile), append(body, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the recovery records: %w", err)
	}
	return nil
}

// latestRecords drops the oldest entries of a list that exceeds maxRecords.
func latestRecords[T any](list []T) []T { return list[max(0, len(list)-maxRecords):] }

// record stores what the recovered node tells its former members. The record has no effect until
// identityFile names the recovery.
func (r *Recovery) record() error {
	if r.Trial {
		return nil // a trial replaces no members
	}
	records, err := readRecoveryRecords(r.Dir)
	if err != nil {
		return err
	}
	performed := &clusterpb.RecoveryRecords_Performed{
		At: time.Now().UnixNano(),
		Notice: &clusterpb.RecoveryNotice{
			Id: r.ID, ClusterId: r.State.Identity().GetClusterId(), Earlier: r.Identity.Recoveries, LastTerm: r.LastTerm,
		},
	}
	for _, m := range r.Members() {
		performed.FormerAddresses = append(performed.FormerAddresses, m.Address)
	}
	// An interrupted attempt with the same token has left a record with the same id.
	records.Performed = slices.DeleteFunc(records.Performed, func(p *clusterpb.RecoveryRecords_Performed) bool {
		return p.GetNotice().GetId() == r.ID
	})
	records.Performed = latestRecords(append(records.Performed, performed))
	return writeRecoveryRecords(r.Dir, records)
}

// ignoreFile is the path of an empty file with which an operator declares a recovery a trial. Only its
// existence counts, so it can be created while the node runs, and by another user.
func ignoreFile(dir, recovery string) string { return filepath.Join(dir, "ignore-recovery-"+recovery) }

// IgnoreRecovery declares that the recovery for which the node of a data directory refuses writes and
// proxies was only a trial. The node may be running. It then resumes within seconds, and tells the
// other nodes of its cluster. With dryRun, IgnoreRecovery only checks its arguments.
func IgnoreRecovery(dir, recovery string, dryRun bool) error {
	ident, err := readIdentity(dir)
	if err != nil {
		return fmt.Errorf("%s is not the data directory of a node: %w", dir, err)
	}
	records, err := readRecoveryRecords(dir)
	if err != nil {
		return err
	}
	fences := slices.ContainsFunc(records.Fences, func(notice *clusterpb.RecoveryNotice) bool {
		return notice.Id == recovery && concerns(notice, ident.get())
	})
	switch {
	case slices.Contains(ident.get().Recoveries, recovery):
		return fmt.Errorf("%s belongs to the cluster that recovery %s created; nothing was changed: "+
			"run this command on a node of the original cluster", dir, recovery)
	case slices.Contains(records.Ignored, recovery):
		return nil
	case !fences:
		return fmt.Errorf("the node of %s is not waiting for a decision about recovery %q; nothing was changed: "+
			"\"ecpctl cluster\" and the node's log show the command to run", dir, recovery)
	case dryRun:
		return nil
	}
	if err := os.WriteFile(ignoreFile(dir, recovery), nil, 0o600); err != nil {
		return fmt.Errorf("record the decision: %w", err)
	}
	return store.SyncDir(dir)
}
