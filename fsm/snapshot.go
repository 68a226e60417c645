package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The bytes of a snapshot: magic, then records, each behind its length as a
// varint, the last one a footer, then a SHA-256 of all before it. The signature of a backup is a field of the
// footer, for the SHA-256 of everything before the footer. So a signed backup is still one file, which binaries that
// know no signatures can read.
const (
	snapshotMagic  = "ecp-snapshot\n\x01\x00\x00"
	snapshotFormat = 1
)

// WriteSnapshot writes the state. Equal states give equal bytes.
func (s *State) WriteSnapshot(w io.Writer) error {
	return s.write(w, nil)
}

func (s *State) write(w io.Writer, by Signer) error {
	buf := bufio.NewWriterSize(w, 1<<16)
	if err := s.writeSnapshot(buf, by); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := buf.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

func (s *State) writeSnapshot(out io.Writer, by Signer) error {
	w := &recordWriter{out: out, sum: sha256.New(), chunks: newChunkEncoder(nil)}
	w.raw([]byte(snapshotMagic))
	w.put(&fsmpb.Record{Record: &fsmpb.Record_Header{Header: &fsmpb.Header{
		Format: snapshotFormat, FeatureLevel: s.level, Index: s.index, Stamp: s.stamp, Seq: s.outbox.seq,
		Identity: s.identity, Archive: s.outbox.settings, ArchivedSeq: s.outbox.archived, ReadOnly: s.readOnly,
		LevelIndex: s.levelIndex, Membership: s.membership, Budget: s.budget.bytes, RestoredAt: s.restoredAt,
		Rewound: s.rewound, EvictedCertificateSeenAt: s.evictedCertificateSeenAt,
	}}})
	s.writeConfiguration(w)
	s.writeEnrolment(w)
	for p := range s.AllProxies() {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Proxy{Proxy: p}})
	}
	for n := range values(s.nodes, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Node{Node: n}})
	}
	for r := range values(s.answers.order, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Remembered{Remembered: r}})
	}
	for _, u := range s.unfinished {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Unfinished{Unfinished: u}})
	}
	s.writeOutbox(w)
	footer := &fsmpb.Footer{Records: w.records}
	if by != nil {
		footer.Signature = by.Sign([sha256.Size]byte(w.sum.Sum(nil)))
	}
	w.put(&fsmpb.Record{Record: &fsmpb.Record_Footer{Footer: footer}})
	if w.err == nil {
		_, w.err = out.Write(w.sum.Sum(nil))
	}
	return w.err
}

func (s *State) writeConfiguration(w *recordWriter) {
	for t := range s.Tenants("") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Tenant{Tenant: t}})
	}
	for f := range values(s.fleets, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Fleet{Fleet: f}})
		s.writeRevisions(w, f)
		for r := range values(s.rollouts, prefix(f.Tenant, f.Name), "") {
			w.put(&fsmpb.Record{Record: &fsmpb.Record_Rollout{Rollout: r}})
		}
	}
	for e := range values(s.endpoints, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Endpoints{Endpoints: e}})
	}
	for x := range values(s.secrets, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Secret{Secret: x}})
	}
	for row := range values(s.past.rows, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Past{Past: row}})
	}
	for b := range s.access.Bindings("") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Binding{Binding: b}})
	}
	for k := range s.access.Tokens("") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Token{Token: k}})
	}
	for _, r := range s.access.allRevocations() {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Revocation{Revocation: r}})
	}
	for row := range values(s.access.ended, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_EndedGrant{EndedGrant: row}})
	}
	for a := range values(s.accounts, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Account{Account: a}})
	}
	for i := range values(s.issuers, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Issuer{Issuer: i}})
	}
	for c := range values(s.certificates, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Certificate{Certificate: c}})
	}
	for x := range values(s.sources, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Source{Source: x}})
	}
}

func (s *State) writeEnrolment(w *recordWriter) {
	for k := range values(s.access.joinTokens, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_JoinToken{JoinToken: k}})
	}
	for agent := range s.access.AllAgents() {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Agent{Agent: agent}})
	}
	for row := range values(s.invitations, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Invitation{Invitation: row}})
	}
	for u := range s.Upgrades() {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Upgrade{Upgrade: u}})
	}
}

// writeRevisions writes each resource once, where it first appears, and each
// revision as the numbers of what it added.
func (s *State) writeRevisions(w *recordWriter, f *fsmpb.Fleet) {
	numbers := map[*storedResource]uint32{}
	number := func(res *storedResource) uint32 {
		n, ok := numbers[res]
		if !ok {
			n = uint32(len(numbers))
			numbers[res] = n
			w.put(&fsmpb.Record{Record: &fsmpb.Record_Resource{Resource: w.chunks.encode(res)}})
		}
		return n
	}
	all := func(r *Revision) (numbers []uint32) {
		for _, url := range r.Types() {
			for res := range r.rows(url) {
				numbers = append(numbers, number(res))
			}
		}
		return numbers
	}
	for r := range values(s.retained, prefix(f.Tenant, f.Name), "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Revision{Revision: &fsmpb.RevisionRecord{Revision: r.Info, Whole: true, Held: true, Resources: all(r)}}})
	}
	whole := true
	for r := range values(s.revisions, prefix(f.Tenant, f.Name), "") {
		record := &fsmpb.RevisionRecord{Revision: r.Info, Whole: whole}
		if whole {
			record.Resources = all(r)
		} else {
			for _, c := range r.Info.Changed {
				if res := r.row(c.TypeUrl, c.Name); res != nil {
					record.Resources = append(record.Resources, number(res))
				}
			}
		}
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Revision{Revision: record}})
		whole = false
	}
}

func (s *State) writeOutbox(w *recordWriter) {
	for tenant, seq := range allRows(s.outbox.tenantSeqs) {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_TenantSeq{
			TenantSeq: &fsmpb.TenantSeq{Tenant: string(tenant), Seq: seq},
		}})
	}
	for k := range values(s.outbox.events, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Event{Event: k.event(w.chunks.encode)}})
	}
	for k := range values(s.outbox.collapsed, nil, "") {
		w.put(&fsmpb.Record{Record: &fsmpb.Record_Collapsed{Collapsed: k}})
	}
}

// Hash returns the SHA-256 of the bytes that WriteSnapshot writes:
// equal on all nodes at an equal index.
func (s *State) Hash() ([sha256.Size]byte, error) {
	sum, _, err := Measure(s.WriteSnapshot)
	return sum, err
}

// Measure returns the SHA-256 and the number of the bytes that a function writes.
func Measure(write func(io.Writer) error) (sum [sha256.Size]byte, size int64, err error) {
	h := sha256.New()
	n := &counter{}
	if err := write(io.MultiWriter(h, n)); err != nil {
		return sum, 0, err
	}
	return [sha256.Size]byte(h.Sum(nil)), n.bytes, nil
}

// counter counts what is written to it.
type counter struct{ bytes int64 }

func (c *counter) Write(p []byte) (int, error) {
	c.bytes += int64(len(p))
	return len(p), nil
}

// recordWriter keeps the first error.
type recordWriter struct {
	out     io.Writer
	sum     hash.Hash
	chunks  *chunkEncoder
	buf     []byte
	records uint64
	err     error
}

func (w *recordWriter) put(r *fsmpb.Record) {
	if w.err != nil {
		return
	}
	w.buf = binary.AppendUvarint(w.buf[:0], uint64(proto.Size(r)))
	w.buf, w.err = proto.MarshalOptions{Deterministic: true, UseCachedSize: true}.MarshalAppend(w.buf, r)
	w.raw(w.buf)
	w.records++
}

func (w *recordWriter) raw(b []byte) {
	if w.err != nil {
		return
	}
	w.sum.Write(b)
	_, w.err = w.out.Write(b)
}
