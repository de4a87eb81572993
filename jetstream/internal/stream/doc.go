// Package stream implements one stream: it stores messages, acknowledges them to publishers and runs its consumers.
//
// All work of a stream runs on one goroutine. Publishes, acknowledgements and pull requests are queued in the
// stream's inbox for that goroutine, which also runs API requests, consumers and timers. So a stream and its
// consumers need no lock order, and no wake-up can be lost.
//
// There is one exception, which avoids waking the goroutine. When a client publishes a few messages to an idle stream,
// the client's goroutine processes them itself (Stream.Work). It does so after handling all data from its last read,
// and only if it need not wait for the disk. Whichever goroutine holds Stream.busy counts as the stream's goroutine.
//
// # A turn
//
// The goroutine takes all items from the inbox, applies them to the store, commits once, and only then sends
// acknowledgements, replies, traces and republished messages. This is group commit: the inbox fills while the disk is
// busy, and the next turn takes all of it. Consumers deliver at the end of a turn, and they deliver only durable
// messages. [J-60] [J-61]
//
// # Ways in and out
//
// Every message enters through the ingester, and stepTable says which of its steps each origin takes. The batcher, the
// scheduler and the expirer feed it, as do publishes, mirrors and sources. The remover is the way out. All five are
// part of the leader's state. [J-180]
//
// # The log
//
// A turn's changes to the store are one entry of the stream's log. Replies wait until that entry is committed. The
// Raft group commits the entries of a replicated stream; an entry of an unreplicated stream is committed as soon as
// the store has written it. See entryLog and effect.go.
//
// # The leader
//
// Consumers, schedules, open batches and timers exist only on the stream's leader. They are derived from the store,
// so they can be discarded and rebuilt between any two turns, as in a restart. See lead.go. Only the progress of fast
// batches comes from the log instead. To find the schedules quickly, every replica keeps a scheduleIndex.
//
// # Replicas
//
// A replicated stream uses the log of its Raft group, and each replica is a StateMachine of that group; package
// replica connects the two. The leader applies changes before they are committed, and holds back its outgoing
// messages until the commit. State outside the store is replicated as metadata changes (see metadataChange). The
// simulation in statemachine_test.go runs replicated streams without servers.
//
// # Files
//
//   - The stream and its turns: stream.go, env.go, subscriptions.go, inbox.go, call.go, commit.go, effect.go and
//     send.go.
//   - Opening, updating and stopping a stream: open.go, recover.go, restore.go, reconfigure.go,
//     info.go and halt.go (after a panic).
//   - The one way into the stream: ingest*.go, with the steps in check.go, space.go, dedupe*.go, counter.go,
//     rollup.go, schedule_check.go and republish.go.
//   - What feeds it: publish.go, batch.go and fastbatch*.go, schedule*.go, expiry.go and sources.go.
//   - Before a publish reaches the inbox, on any server: subjectindex.go finds its stream, and
//     throttle*.go slow down publishers that are faster than the stream.
//   - Reading: direct*.go serve direct gets, find.go selects a message, and position.go lets a client
//     read its own writes from a replica. searched.go implements the interfaces of package search.
//   - Removing: remover.go, with purge.go, retention.go, limits.go, expiry*.go and erase.go. removal_steps.go splits
//     large removals, and removed*.go notify the consumers.
//     removal_history.go remembers why messages are gone.
//   - Consumers, mirrors and sources: consumers.go and sources.go implement the interfaces that
//     packages consumer and source need; follower.go describes the consumers of a follower.
//   - The log: log.go has its two implementations, entry.go the format of an entry, metadata.go stores
//     metadata changes, and totals.go detects replicas that have diverged.
//   - Replication: statemachine.go, snapshot.go and lead.go. pause.go stops a leader until all its
//     turns are committed.
//   - Planned changes of leader: divert.go holds messages back, handover.go passes the consumers on, and
//     suspend.go bridges the time in which a stream is reopened.
//   - Background work: maintenance*.go and scrub.go.
//   - Observability: observe.go, ends.go, trace.go, drops.go and losses.go.
package stream
