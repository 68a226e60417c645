// Package history records the operations of a cluster's clients and verifies them: the history must
// be linearizable, and the writes in the final state must be consistent with the responses. All
// fault injection suites share it, regardless of the protocol that their clients use.
//
// Only tests import it.
package history
