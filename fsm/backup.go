package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Signer signs backups with a key that only the nodes of a cluster have.
type Signer interface {
	// Sign returns the signature of a checksum.
	Sign(sum [sha256.Size]byte) []byte
	// Signed reports whether a signature of a checksum was made with this key, or with an
	// earlier one.
	Signed(sum [sha256.Size]byte, signature []byte) bool
}

// WriteBackup writes the state without the read-only mode, and signs it unless by is nil.
// The result is a snapshot, also for binaries that know no signatures.
func (s *State) WriteBackup(w io.Writer, by Signer) error { return s.WithoutReadOnly().write(w, by) }

// Backup is a state that was read from a backup.
type Backup struct {
	*State

	// SHA256 is that of all bytes. It names the backup in RestoreState.
	SHA256 [sha256.Size]byte

	signature []byte
	signed    [sha256.Size]byte
}

// ReadBackup is like ReadSnapshot, but demands that nothing follows the snapshot. It does
// not check the signature.
func ReadBackup(r io.Reader) (*Backup, error) {
	h := sha256.New()
	in := bufio.NewReaderSize(io.TeeReader(r, h), readBuffer)
	b, err := readSnapshot(in)
	if err != nil {
		return nil, err
	}
	if n, err := io.Copy(io.Discard, in); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	} else if n > 0 {
		return nil, fmt.Errorf("read snapshot: %w: %d bytes follow it", ErrDamaged, n)
	}
	return &Backup{State: b.finish(), SHA256: [sha256.Size]byte(h.Sum(nil)), signature: b.signature, signed: b.signed}, nil
}

// Untrusted says why the signature does not prove that the backup is unchanged; "" if it
// does. Without a signer nothing can be proved, so every backup is trusted.
func (b *Backup) Untrusted(by Signer) string {
	switch {
	case by == nil || by.Signed(b.signed, b.signature):
		return ""
	case len(b.signature) == 0:
		return "the backup is not signed: it is from an older version or from a node without a key for secrets, or somebody has changed it"
	}
	return "the backup is signed with a key that this node does not have, or somebody has changed it"
}

// restoreState replaces the configuration by that of a backup. Facts about the
// present stay: proxies, their streams, and the events that the archive has not
// stored yet. A new epoch begins, and sequences go on: no number is given twice. A
// tenant's sequence goes on from the higher of the two.
func (t *transition) restoreState(c *fsmpb.RestoreState) (*fsmpb.Result, *Error) {
	switch {
	case t.identity == nil:
		return nil, Refusal(CodeInvalid, "the cluster has no identity yet")
	case t.readOnly != nil:
		return nil, Refusal(CodeReadOnly, "%s", ReadOnlyReason(t.readOnly))
	case c.GetEpoch() == "":
		return nil, Refusal(CodeInvalid, "a restore needs an epoch")
	}
	from, err := t.backupOf(c.GetSha256())
	if err == nil {
		err = t.writable()
	}
	if err != nil {
		return nil, err
	}
	present := t.tenants
	t.copyConfiguration(from)
	t.recount()
	t.keepReplaced(t.before)
	t.dropOrphanedEnrolment()
	t.identity = &fsmpb.Identity{
		ClusterId: t.identity.ClusterId, Epoch: c.Epoch, ParentEpoch: t.identity.Epoch, ParentSeq: t.outbox.seq,
	}
	t.outbox.storeAdded()
	for tenant, seq := range allRows(from.outbox.tenantSeqs) {
		if have, _ := t.outbox.tenantSeqs.Get(tenant); seq > have {
			t.outbox.tenantSeqs = t.outbox.tenantSeqs.Insert(tenant, seq)
		}
	}
	t.emitRestored(c.Sha256, from)
	t.separateOwners(present, from.access)
	t.voidInvitations()
	t.capRestoredTimes(from)
	t.pauseRestored(c.ServeComplete)
	t.cancelRestoredUpgrades()
	return &fsmpb.Result{}, nil
}

// separateOwners makes the history of tenants that a restore has brought back begin with the
// restore: in the meantime their names may have belonged to others. present are the tenants before
// the restore. The rights of tenants that came back are those of the backup. Rights of tenants that
// are gone end.
func (t *transition) separateOwners(present *table[*fsmpb.Tenant], access *Access) {
	if t.level < LevelBudget {
		return
	}
	tenants := beginTxn(t.tenants)
	for row := range t.Tenants("") {
		was, _ := present.Get(key(row.Name))
		if was != nil && was.CreatedIndex == row.CreatedIndex && was.FirstSeq == row.FirstSeq {
			continue
		}
		row = proto.CloneOf(row)
		row.FirstSeq, row.FirstTenantSeq, row.FirstAt = t.outbox.seq, t.outbox.tenantSeq(row.Name)+1, t.stamp
		tenants.Insert(key(row.Name), row)
		t.restoreGrants(row.Name, access)
	}
	for row := range values(present, nil, "") {
		if _, stays := t.Tenant(row.Name); !stays {
			t.dropGrants(row.Name, "")
		}
	}
	t.tenants = tenants.Commit()
}

// continueFrom makes a new cluster continue from a backup, with its events and proxies, but without
// their streams: those went to nodes of another cluster.
func (t *transition) continueFrom(from *State) {
	t.copyConfiguration(from)
	// The backup does not know which join tokens were used or revoked after it was taken.
	access := *from.access
	access.joinTokens, access.joinTokensByHash = newTable[*fsmpb.JoinToken](), newTable[*fsmpb.JoinToken]()
	t.access, t.upgrades = &access, from.upgrades
	t.voidInvitations()
	t.rewound = from.rewound // agents compare MonotonicStamp across clusters
	t.identity = &fsmpb.Identity{
		ClusterId: t.identity.ClusterId, Epoch: t.identity.Epoch,
		ParentClusterId: from.identity.ClusterId, ParentEpoch: from.identity.Epoch, ParentSeq: from.outbox.seq,
	}
	settings := t.outbox.settings
	t.outbox = from.outbox
	t.outbox.settings = settings
	t.outbox.recount()
	proxies := beginTxn(from.proxies)
	for p := range from.AllProxies() {
		if len(p.Streams) > 0 {
			row := proto.CloneOf(p)
			row.Streams = nil
			if _, ok := access.Agent(p.Tenant, p.Id); ok {
				row.ChangedAt = t.stamp // or an ephemeral agent could expire before its proxy reconnects
			}
			proxies.Insert(key(p.Tenant, p.Id), row)
		}
	}
	t.proxies = proxies.Commit()
	t.evictedCertificateSeenAt = from.evictedCertificateSeenAt
	t.indexProxies()
	t.recount()
	t.capRestoredTimes(from)
}

// copyConfiguration copies the configuration of a backup. The remembered answers belong to
// it: a client may repeat a write that the restore has undone.
func (t *transition) copyConfiguration(from *State) {
	t.tenants, t.fleets, t.revisions, t.retained, t.rollouts = from.tenants, from.fleets, from.revisions, from.retained, from.rollouts
	t.haltedIndex = from.haltedIndex
	t.endpoints, t.secrets, t.past, t.answers = from.endpoints, from.secrets, from.past, from.answers
	t.accounts, t.issuers, t.certificates, t.sources = from.accounts, from.issuers, from.certificates, from.sources
}

// backupOf returns the state of a backup, unless this cluster cannot restore it.
func (t *transition) backupOf(sum []byte) (*State, *Error) {
	var from *State
	if t.backup != nil {
		from = t.backup(sum)
	}
	switch {
	case from == nil:
		return nil, Refusal(CodeInvalid, "there is no backup with the SHA-256 %x", sum)
	case from.identity == nil:
		return nil, Refusal(CodeInvalid, "the backup belongs to no cluster")
	case from.level > t.level:
		return nil, Refusal(CodeInvalid, "the backup has feature level %d, this cluster only %d", from.level, t.level)
	}
	return from, nil
}

func (t *transition) emitRestored(sum []byte, from *State) {
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_StateRestored{StateRestored: &fsmpb.StateRestored{
		Identity: t.identity, From: from.identity, FromIndex: from.index, FromSeq: from.outbox.seq,
		Sha256: hex.EncodeToString(sum),
	}}})
}

// Backups returns the checksums of the backups that an entry needs.
func Backups(e *fsmpb.Entry) [][]byte {
	var out [][]byte
	for _, c := range e.GetCommands() {
		switch op := c.GetOp().(type) {
		case *fsmpb.Command_InitCluster:
			if sum := op.InitCluster.GetSeedSha256(); len(sum) > 0 {
				out = append(out, sum)
			}
		case *fsmpb.Command_RestoreState:
			out = append(out, op.RestoreState.GetSha256())
		}
	}
	return out
}
