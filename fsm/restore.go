package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxRecordBytes is the largest size that a record may have.
const maxRecordBytes = 1 << 28

// readBuffer is the size of the buffer that a snapshot is read through.
const readBuffer = 1 << 16

// Errors that ReadSnapshot wraps.
var (
	ErrNotSnapshot   = errors.New("not a snapshot of the control plane")
	ErrDamaged       = errors.New("the snapshot is damaged")
	ErrNewerSnapshot = errors.New("the snapshot needs a newer binary")
)

// ReadSnapshot returns the state that WriteSnapshot wrote. It reads up to and
// including the checksum, and returns no state unless all of it holds:
// ErrNotSnapshot, ErrDamaged, ErrNewerSnapshot, or an error of r.
func ReadSnapshot(r io.Reader) (*State, error) {
	b, err := readSnapshot(bufio.NewReaderSize(r, readBuffer))
	if err != nil {
		return nil, err
	}
	return b.finish(), nil
}

func readSnapshot(r *bufio.Reader) (*builder, error) {
	in := &recordReader{in: r, sum: sha256.New()}
	magic := make([]byte, len(snapshotMagic))
	if err := in.raw(magic); err != nil || string(magic) != snapshotMagic {
		return nil, fmt.Errorf("read snapshot: %w", ErrNotSnapshot)
	}
	b := newBuilder()
	for !b.done {
		record, err := in.next()
		if err == nil {
			err = b.take(record)
		}
		if err != nil {
			return nil, fmt.Errorf("read snapshot: record %d: %w", b.records, err)
		}
	}
	if err := in.verify(); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	b.signed = in.signed
	return b, nil
}

type recordReader struct {
	in  *bufio.Reader
	sum hash.Hash
	// signed is the SHA-256 of all bytes before the footer.
	signed [sha256.Size]byte
}

func (r *recordReader) raw(b []byte) error {
	if _, err := io.ReadFull(r.in, b); err != nil {
		return damagedEOF(err)
	}
	r.sum.Write(b)
	return nil
}

// damagedEOF makes an early end of the file ErrDamaged. Other errors stay: the file
// cannot be read.
func damagedEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends early", ErrDamaged)
	}
	return err
}

func (r *recordReader) next() (*fsmpb.Record, error) {
	size, err := binary.ReadUvarint(r.in)
	if err != nil {
		return nil, damagedEOF(err)
	}
	if size > maxRecordBytes {
		return nil, fmt.Errorf("%w: a record of %d bytes", ErrDamaged, size)
	}
	// The buffer grows with what is read, not with the size that the file states.
	var buf bytes.Buffer
	if _, err := io.CopyN(&buf, r.in, int64(size)); err != nil {
		return nil, damagedEOF(err)
	}
	record := &fsmpb.Record{}
	if err := proto.Unmarshal(buf.Bytes(), record); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if record.GetFooter() != nil {
		r.sum.Sum(r.signed[:0])
	}
	r.sum.Write(binary.AppendUvarint(nil, size))
	r.sum.Write(buf.Bytes())
	return record, nil
}

func (r *recordReader) verify() error {
	want := r.sum.Sum(nil)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r.in, got); err != nil {
		return damagedEOF(err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: the checksum does not match", ErrDamaged)
	}
	return nil
}

// builder makes a state from records.
type builder struct {
	s       *State
	records uint64
	done    bool
	// signature is in the footer, for the checksum in signed.
	signature []byte
	signed    [sha256.Size]byte

	tenants   *tableTxn[*fsmpb.Tenant]
	fleets    *tableTxn[*fsmpb.Fleet]
	revisions *tableTxn[*Revision]
	endpoints *tableTxn[*fsmpb.Endpoints]
	secrets   *tableTxn[*fsmpb.Secret]
	proxies   *tableTxn[*fsmpb.Proxy]

	chunks chunkDecoder

	// Of the fleet whose revisions are being read.
	fleet *fsmpb.Fleet
	pool  []*storedResource
	last  *Revision
}

func newBuilder() *builder {
	s := blank()
	return &builder{
		s: s, tenants: beginTxn(s.tenants), fleets: beginTxn(s.fleets), revisions: beginTxn(s.revisions),
		endpoints: beginTxn(s.endpoints), secrets: beginTxn(s.secrets), proxies: beginTxn(s.proxies),
	}
}

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

func (b *builder) take(record *fsmpb.Record) error {
	if header := record.GetHeader(); (header != nil) != (b.records == 0) {
		return damaged("the header is not where it belongs")
	}
	b.records++
	s := b.s
	switch r := record.Record.(type) {
	case *fsmpb.Record_Header:
		return b.header(r.Header)
	case *fsmpb.Record_Tenant:
		b.tenants.Insert(key(r.Tenant.Name), r.Tenant)
	case *fsmpb.Record_TenantSeq:
		s.outbox.tenantSeqs = s.outbox.tenantSeqs.Insert(key(r.TenantSeq.Tenant), r.TenantSeq.Seq)
	case *fsmpb.Record_Fleet:
		b.fleets.Insert(key(r.Fleet.Tenant, r.Fleet.Name), r.Fleet)
		b.fleet, b.pool, b.last = r.Fleet, nil, nil
	case *fsmpb.Record_Resource:
		rows, err := b.resources(r.Resource)
		b.pool = append(b.pool, rows...)
		return err
	case *fsmpb.Record_Revision:
		return b.revision(r.Revision)
	case *fsmpb.Record_Rollout:
		if int(r.Rollout.Step) >= len(r.Rollout.Steps) {
			return damaged("a rollout without its step")
		}
		s.insertRollout(r.Rollout)
	case *fsmpb.Record_Endpoints:
		b.endpoints.Insert(key(r.Endpoints.Tenant, r.Endpoints.Service), r.Endpoints)
	case *fsmpb.Record_Secret:
		b.secrets.Insert(key(r.Secret.Tenant, r.Secret.Name), r.Secret)
	case *fsmpb.Record_Proxy:
		b.proxies.Insert(key(r.Proxy.Tenant, r.Proxy.Id), r.Proxy)
	case *fsmpb.Record_Node:
		s.nodes = s.nodes.Insert(key(r.Node.Node), r.Node)
	case *fsmpb.Record_Remembered:
		if r.Remembered.Result == nil {
			return damaged("a remembered write without its result")
		}
		s.answers.add(r.Remembered)
	case *fsmpb.Record_Event:
		rows, err := b.resources(r.Event.Resources...)
		s.outbox.keep(r.Event, rows)
		return err
	case *fsmpb.Record_Collapsed:
		s.outbox.collapsed = s.outbox.collapsed.Insert(key(r.Collapsed.Tenant, r.Collapsed.Id), r.Collapsed)
	case *fsmpb.Record_Past:
		if (r.Past.Endpoints == nil) == (r.Past.Secret == nil) {
			return damaged("a past of neither endpoints nor a secret, or of both")
		}
		s.past.insert(r.Past)
	case *fsmpb.Record_Account:
		s.accounts = s.accounts.Insert(key(r.Account.Tenant), r.Account)
	case *fsmpb.Record_Issuer:
		s.issuers = s.issuers.Insert(key(r.Issuer.Tenant, r.Issuer.Name), r.Issuer)
	case *fsmpb.Record_Certificate:
		s.certificates = s.certificates.Insert(key(r.Certificate.Tenant, r.Certificate.Name), r.Certificate)
	case *fsmpb.Record_Source:
		s.sources = s.sources.Insert(key(r.Source.Tenant, r.Source.Name), r.Source)
	case *fsmpb.Record_Unfinished:
		s.unfinished = append(s.unfinished, r.Unfinished)
	case *fsmpb.Record_Footer:
		b.done, b.signature = true, r.Footer.Signature
		if r.Footer.Records != b.records-1 {
			return damaged("%d records, not %d", b.records-1, r.Footer.Records)
		}
	default:
		return b.takeAccess(record)
	}
	return nil
}

// takeAccess handles the records for authentication and authorization.
func (b *builder) takeAccess(record *fsmpb.Record) error {
	s := b.s
	switch r := record.Record.(type) {
	case *fsmpb.Record_Binding:
		if r.Binding.Grant == nil {
			return damaged("a binding without its grant")
		}
		s.access.setBinding(r.Binding.Name, r.Binding)
	case *fsmpb.Record_Token:
		if r.Token.Grant == nil {
			return damaged("a token without its grant")
		}
		s.access.setToken(r.Token.Name, r.Token)
	case *fsmpb.Record_Revocation:
		revoked := s.access.of(r.Revocation.Token)
		*revoked = (*revoked).Insert(key(r.Revocation.Fingerprint), r.Revocation)
	case *fsmpb.Record_EndedGrant:
		s.access.ended = s.access.ended.Insert(key(r.EndedGrant.Tenant, r.EndedGrant.Id), r.EndedGrant)
	case *fsmpb.Record_JoinToken:
		s.access.insertJoinToken(r.JoinToken)
	case *fsmpb.Record_Agent:
		s.access.insertAgent(r.Agent)
	case *fsmpb.Record_Invitation:
		s.invitations = s.invitations.Insert(key(r.Invitation.Id), r.Invitation)
	case *fsmpb.Record_Upgrade:
		s.upgrades = s.upgrades.Insert(key(r.Upgrade.Tenant, r.Upgrade.Fleet), r.Upgrade)
	default:
		return damaged("an unknown kind of record")
	}
	return nil
}

func (b *builder) header(h *fsmpb.Header) error {
	if h.Format != snapshotFormat || h.FeatureLevel > SupportedLevel {
		return fmt.Errorf("%w: format %d, feature level %d; this one supports format %d, feature level %d",
			ErrNewerSnapshot, h.Format, h.FeatureLevel, snapshotFormat, SupportedLevel)
	}
	s := b.s
	s.level, s.levelIndex, s.index, s.stamp, s.identity = h.FeatureLevel, h.LevelIndex, h.Index, h.Stamp, h.Identity
	s.outbox.seq, s.outbox.archived, s.readOnly = h.Seq, h.ArchivedSeq, h.ReadOnly
	s.membership, s.budget.bytes, s.restoredAt = h.Membership, h.Budget, h.RestoredAt
	s.rewound = h.Rewound
	s.evictedCertificateSeenAt = h.EvictedCertificateSeenAt
	if h.Archive != nil {
		s.outbox.settings = h.Archive
	}
	return nil
}

func (b *builder) resources(encoded ...*fsmpb.Resource) (rows []*storedResource, _ error) {
	for _, res := range encoded {
		if res.Chunks != nil && b.s.level < LevelChunks {
			return nil, damaged("resource %q has chunks at feature level %d", res.Name, b.s.level)
		}
		row, err := b.chunks.decode(res)
		if err != nil {
			return nil, damaged("resource %q: %v", res.Name, err)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// revision rebuilds a revision on the one before it.
func (b *builder) revision(r *fsmpb.RevisionRecord) error {
	info := r.GetRevision()
	if b.fleet == nil || info == nil || info.Tenant != b.fleet.Tenant || info.Fleet != b.fleet.Name {
		return damaged("a revision outside of its fleet")
	}
	if r.Whole != (b.last == nil) || r.Held && !r.Whole {
		return damaged("revision %d of %q does not follow one", info.Revision, info.Fleet)
	}
	next := &revisionBuilder{base: b.last, txns: map[string]*tableTxn[*storedResource]{}}
	if b.last != nil {
		next.types = append(next.types, b.last.types...)
		for _, c := range info.Changed {
			if c.Op == fsmpb.Change_REMOVED {
				next.remove(c.TypeUrl, c.Name)
			}
		}
	}
	for _, n := range r.Resources {
		if int(n) >= len(b.pool) {
			return damaged("revision %d of %q needs resource %d", info.Revision, info.Fleet, n)
		}
		res := b.pool[n]
		next.txn(res.head.TypeUrl).Insert([]byte(res.head.Name), res)
	}
	last := &Revision{Info: info, types: next.commitTypes()}
	if b.last == nil {
		last.size = revisionSizes(last)
	} else {
		old, now, history := changeSizes(b.last, last)
		last.replaced, last.size = b.last.replaced.plus(history), b.last.size.minus(old).plus(now)
	}
	if r.Held {
		b.s.retained = b.s.retained.Insert(revisionKey(info.Tenant, info.Fleet, info.Revision), last)
		return nil
	}
	b.last = last
	b.revisions.Insert(revisionKey(info.Tenant, info.Fleet, info.Revision), b.last)
	return nil
}

func (b *builder) finish() *State {
	s := b.s
	s.tenants, s.fleets, s.revisions = b.tenants.Commit(), b.fleets.Commit(), b.revisions.Commit()
	s.endpoints, s.secrets, s.proxies = b.endpoints.Commit(), b.secrets.Commit(), b.proxies.Commit()
	s.indexProxies()
	s.recount()
	return s
}
