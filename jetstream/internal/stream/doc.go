// Package stream implements one stream: it stores messages, acknowledges them to publishers and
// runs its consumers.
//
// Everything about a stream happens on one goroutine: publishes, acknowledgements and
// pulls arrive in its inbox, calls about it are run there, consumers live there, and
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
// agreed on: with one server, as soon as the store has committed it. See entry.Log and outcome.
//
// # Leading
//
// Consumers, schedules, open batches and timers exist only on the stream's leader. They are derived
// from the store, so they can be discarded and rebuilt between any two turns, as in a restart. See
// leading.
//
// # Copies
//
// A replicated stream uses the log of its Raft group, and each copy is a state machine of that
// group (Copy; jetstream/internal/replica). The leader applies changes before they are agreed on, and holds
// back what it sends until they are (send.go). State outside the store is replicated as notes
// (note.go). The simulation in copy_test.go runs such streams without servers.
package stream
