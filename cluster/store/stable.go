package store

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Keys of the stable store. Raft writes a vote in two steps, first its term, then its candidate.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
	// keyVote is where Stable stores both together.
	keyVote = "Vote"
	// keyTerm is where Raft stores its current term.
	keyTerm = "CurrentTerm"
)

// errNotFound has the text that Raft compares with.
var errNotFound = errors.New("not found")

// Stable is a raft.StableStore that stores a vote in one write. Raft stores the term
// first and the candidate in a second write. After a crash between the two, the store
// would have the new term with the candidate of an older vote, and the node would vote
// for that candidate without a check. Stable therefore keeps the term in memory until
// the candidate arrives.
//
// Only Raft's main loop calls it.
type Stable struct {
	store raft.StableStore
	watch *Watch
	// term of a vote whose candidate has not arrived yet, if pending.
	term    uint64
	pending bool
}

var _ raft.StableStore = (*Stable)(nil)

// NewStable wraps store.
func NewStable(store raft.StableStore, watch *Watch) *Stable {
	return &Stable{store: store, watch: watch}
}

// SetUint64 implements raft.StableStore.
func (s *Stable) SetUint64(key []byte, value uint64) error {
	if string(key) == keyVoteTerm {
		s.term, s.pending = value, true
		return nil
	}
	if string(key) == keyTerm && s.hasTerm(value) {
		return nil
	}
	return s.write(func() error { return s.store.SetUint64(key, value) })
}

// hasTerm reports whether the store already has this term; an empty store has term 0.
// When Raft starts it writes the stored term again, and panics if that fails.
func (s *Stable) hasTerm(term uint64) bool {
	now, err := s.store.GetUint64([]byte(keyTerm))
	return now == term && (err == nil || term == 0)
}

// write runs one write. If the disk has failed, it blocks until the node has left Raft,
// because Raft would panic on the error.
func (s *Stable) write(do func() error) error {
	err := s.watch.write(do)
	if s.watch.Failed() == nil {
		return err
	}
	s.watch.hold()
	return nil
}

// Set implements raft.StableStore.
func (s *Stable) Set(key, value []byte) error {
	if string(key) != keyVoteCandidate {
		return s.write(func() error { return s.store.Set(key, value) })
	}
	if !s.pending {
		return errors.New("cannot store a vote: Raft wrote the vote's candidate without first writing its term")
	}
	vote := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(value)), s.term)
	vote = append(vote, value...)
	if err := s.write(func() error { return s.store.Set([]byte(keyVote), vote) }); err != nil {
		return fmt.Errorf("store vote: %w", err)
	}
	s.pending = false
	return nil
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	if string(key) != keyVoteTerm {
		return s.store.GetUint64(key)
	}
	term, _, err := s.vote()
	return term, err
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCandidate {
		return s.store.Get(key)
	}
	_, candidate, err := s.vote()
	return candidate, err
}

func (s *Stable) vote() (term uint64, candidate []byte, err error) {
	vote, err := s.store.Get([]byte(keyVote))
	if err != nil {
		return 0, nil, err
	}
	if len(vote) < 8 {
		return 0, nil, errNotFound
	}
	return binary.BigEndian.Uint64(vote), vote[8:], nil
}
