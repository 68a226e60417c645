// Package rolloutstate interprets the stored records of rollouts: their phases, the revisions that
// matter to a fleet, and the roles of restarting proxies. Other packages ask it, instead of testing the
// fields themselves. Only fsm changes the records.
//
// It is the one package outside fsm that fsm imports, and it imports only fsmpb. It is pure too: it has
// no I/O, clock, randomness or goroutines, and never modifies its arguments. Any goroutine may call it.
//
// Whatever Apply calls here is frozen, including constants. A function does not know the feature level,
// so to change a rule, add another function, and let fsm choose by the level. Thresholds that may
// change belong to the leader, in cluster/rollout.
//
// # Glossary
//
// Each word has this one meaning in the code of rollouts.
//
// The revisions of a fleet:
//
//   - target: the newest revision.
//   - complete, or spread: the newest revision that has reached all proxies.
//   - baking: a revision that was complete, and becomes stable if its bake time passes without problems.
//   - stable: the newest revision that has passed its bake time.
//   - span: all revisions after the stable one.
//   - protection: a change that restricts access, such as a new login.
//   - baseline: the stable revision, or a newer one that has delivered a protection. Starting and held
//     proxies get it.
//   - undone: removed by a rollback or a revert. [IsUndone] knows only the last rollback that has stopped
//     in the span; internal/revision/outcomes answers the general question.
//   - retained: kept in memory after it has left the history, because it is still needed.
//
// A rollout, which delivers one revision in steps (see also [Phase]):
//
//   - open: it has not ended, and has proxies left to reach.
//   - ended: it is superseded, stable or failed.
//   - superseded: a newer rollout has taken over its changes. It keeps the fields of its last phase, so
//     it can still look paused or progressing.
//   - running: the rollout of the newest revision, or the one behind which that is queued.
//   - under way: it would finish if no revision superseded it.
//   - overdue: it is under way, but started long after its oldest change.
//   - queued: it waits for an overdue rollout. The revisions that wait together are a batch.
//   - starved: newer revisions keep restarting it, and no queue prevents that.
//   - blocked: paused until the cause ends automatically.
//   - kept pause: a pause that passes on to newer revisions.
//   - halted: paused after it has reached all proxies and broken a site, instead of being rolled back.
//   - verdict: a command with the leader's decision, which Apply ignores if it is outdated.
//
// The proxies:
//
//   - canary: a proxy that must accept the revision before a step passes.
//   - trial: a step's canaries, and its absences.
//   - absence: the record of a proxy that has disconnected after it received the revision on trial.
//   - away: it can say nothing about that revision, because it is disconnected, held or sick. Only
//     fsm.State.IsAway decides that.
//   - lost: it has an absence, and is away (fsm.State.Losses).
//   - crash: a restart whose process ended its mTLS connection without close_notify. That is evidence,
//     not proof: a TCP proxy in between can drop the alert.
//   - loop: three restarts with revisions of the span, or two quick crashes with the newest one. Only
//     the leader decides that, in the method loops of cluster/rollout/internal/restarts.
//   - experiment: the roles that the leader has given to a fleet's restarting proxies, to find out
//     whether a revision crashes them. A proxy with a role is a subject.
//   - held: the proxy gets the baseline instead of its assigned revision.
//   - released: an operator has ended the hold. After a write, it lasts until that write reaches the proxy.
//   - sick: it keeps restarting even with the baseline.
//   - set aside: it is not chosen as a canary, because it is a subject that has not been cleared.
//   - flapping: it has recently restarted twice with a stable revision.
//   - stalled: its Envoy is connected, but has a stuck thread.
//
// A few released names use "hold" differently, and cannot change. State.HeldRollout returns a halted
// rollout, Strategy.Hold pauses or halts a rollout instead of rolling it back, and RevisionRecord.Held
// marks a retained revision.
package rolloutstate
