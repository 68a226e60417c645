// Package review finds the harm that a write would do, by comparing the states before and after it.
// It knows no request or route, so every command that causes a harm gets the same finding.
//
// A check only finds. The table in policy.go decides from the caller's [Intent] whether a check runs,
// and whether its findings can refuse the write. Only the checks that can refuse run before the write.
// To add a finding, add a check to that table with the policy onRequest. Whoever approves the change then
// gets it too; see [OfStored].
//
// A finding never contains a secret, and a notice names only the caller's fleets. A [Review] belongs to
// the goroutine of one request. It starts goroutines only to probe several fleets at the same time.
package review
