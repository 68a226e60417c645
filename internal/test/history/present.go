package history

import (
	"errors"
	"fmt"
)

// Present compares the change sets in a history with the revisions in a final state. The found map
// lists the revisions by the id of the operation that created them. An acknowledged change set must
// appear exactly once, with the revision from its response. One with an unknown outcome may appear
// at most once, and any other must not appear.
func Present(ops []*Operation, found map[int][]uint64) error {
	var errs []error
	for _, o := range ops {
		if o.Kind != Append && o.Kind != CAS {
			continue
		}
		got := found[o.ID]
		if err := Counted(o, len(got)); err != nil {
			errs = append(errs, fmt.Errorf("state: %w", err))
		} else if o.End == Applied && got[0] != o.Revision {
			errs = append(errs, fmt.Errorf("operation %d was acknowledged as revision %d, but is revision %d", o.ID, o.Revision, got[0]))
		}
	}
	return errors.Join(errs...)
}

// Counted returns an error if the number of times that a write appears in the state is inconsistent
// with its outcome.
func Counted(o *Operation, times int) error {
	if times == 0 && o.End != Applied || times == 1 && (o.End == Applied || o.End == Unknown) {
		return nil
	}
	return fmt.Errorf("operation %d (%s %s, %s) was found %d times: %q", o.ID, o.Kind, o.Key, o.End, times, o.Attempts)
}
