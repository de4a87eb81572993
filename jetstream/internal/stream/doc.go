// Package stream implements one stream: it stores messages, acknowledges them to publishers and
// runs its consumers.
//
// Everything about a stream happens on one goroutine: publishes, acknowledgements and
// pulls arrive in its inbox, API requests run there, consumers live there, and
// timers fire there. So a stream has no lock order with its consumers, and no wake-up
// can be lost.
//
// One exception saves a wake-up: a client that publishes a few messages to an idle stream runs the
// turn itself at the end of its batch, unless it would have to wait for the disk (Stream.Work).
// Whoever holds Stream.busy counts as the stream's goroutine.
//
// # A turn
//
// The goroutine takes everything that has arrived, applies it to the store, commits once, and only
// then sends acknowledgements, replies, traces and republished messages. This is group commit: the
// inbox fills while the disk works, and the next turn takes all of it. Consumers deliver at the end
// of a turn, and only durable messages. [J-60] [J-61]
//
// # The log
//
// A turn's changes to the store are one entry of the stream's log. Replies wait until that entry is
// committed: by the Raft group or, on an unreplicated stream, as soon as the store has written it.
// See entryLog and outcome.
//
// # Leading
//
// Consumers, schedules, open batches and timers exist only on the stream's leader. They are derived
// from the store, so they can be discarded and rebuilt between any two turns, as in a restart. See
// leading.
//
// # Replicas
//
// A replicated stream uses the log of its Raft group, and each replica is a StateMachine of that
// group; package replica connects the two. The leader applies changes before they are committed, and
// holds back what it sends until they are. State outside the store is replicated as notes. The
// simulation in statemachine_test.go runs such streams without servers.
//
// # Files
//
//   - The stream and its turns: stream.go, env.go, inbox.go, commit.go, effect.go and send.go.
//   - Opening, changing and ending it: open.go, recover.go, restore.go, reconfigure.go, info.go and
//     halt.go (after a panic).
//   - Publishing: publish.go, check.go, space.go and dedupe*.go, with batch.go, fastbatch.go,
//     counter.go, schedule.go and republish.go for the optional features.
//   - Before a publish reaches the inbox, on any server: subjectindex.go finds its stream, and
//     throttle*.go slow down publishers that are faster than the stream.
//   - Reading: direct.go serves direct gets, find.go selects a message, and position.go lets a client
//     read its own writes from a replica.
//   - Removing: retention.go, expiry.go, erase.go and removed.go, which notifies the consumers.
//   - Consumers, mirrors and sources: consumers.go and sources.go implement what packages consumer and
//     source need; follower.go describes the consumers of a follower.
//   - The log: log.go has its two implementations, entry.go the format of an entry, note.go stores
//     notes, and totals.go detects replicas that have diverged.
//   - Replication: statemachine.go, snapshot.go, lead.go and divert.go (publishes during a leadership
//     transfer). pause.go and drain.go stop a leader until all its turns are committed.
//   - Background work: maintenance*.go and scrub.go.
//   - Observability: trace.go and drops.go.
package stream
