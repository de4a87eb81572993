package store

import (
	"iter"

	"github.com/midge-nats/midge/internal/store/subjects"
)

// Stream is the store of one stream. The first group of methods may be called only by the stream's goroutine; the
// others may be called by any goroutine. See the package comment for how staging and committing work.
type Stream interface {
	// Methods for the stream's goroutine only.

	// Append stages messages. It assigns sequences and enforces the limits. A record that a limit refuses gets its
	// Err field set; the other records are stored. If atomic is set, one refused record causes all of them to be
	// refused. [J-101] Append returns the number of records stored, and an error only if no record could be stored.
	Append(recs []Record, atomic bool) (stored int, err error)
	// Skip advances the stream without storing anything, so that the next message gets the sequence nextSeq. Mirrors
	// use it to reproduce the gaps in their origin. Streams with interest retention use it for messages that match no
	// consumer.
	Skip(nextSeq uint64) error
	// Remove deletes one message and reports whether it existed. If secure is set, the next Commit also overwrites
	// the message's bytes on disk. [J-14]
	Remove(seq uint64, secure bool) (bool, error)
	// Purge deletes the messages that p selects and returns their number.
	Purge(p Purge) (uint64, error)
	// SetLimits changes the limits and enforces them.
	SetLimits(l Limits) error
	// Commit makes all staged changes durable and records appliedIndex, the index of the last Raft log entry that the
	// changes include. It never blocks if nothing is staged.
	Commit(appliedIndex uint64) error
	// Quick reports whether a Commit of a few messages would currently return without waiting for the disk.
	Quick() bool
	// Consumer returns a handle to the named consumer's state, creating an empty state if there is none. Only the
	// stream's goroutine may call the handle's methods.
	Consumer(name string) (Consumer, error)
	// RemoveConsumer stages the deletion of a consumer's state.
	RemoveConsumer(name string) error

	// Methods that any goroutine may call.

	// Load reads one message. If there is no message to return, it fails with ErrNotFound, ErrDeleted or ErrLost.
	Load(seq uint64, into *Record) error
	// Next reads the first message that matches f and whose sequence is at least fromSeq. If that message is damaged,
	// Next returns its sequence with ErrLost, so that the caller can count it and continue after it. If no further
	// message matches, Next returns ErrNotFound.
	Next(f *Filter, fromSeq uint64, into *Record) (seq uint64, err error)
	// LastFor reads the last message whose subject matches filter and whose sequence is at most upTo. The filter may
	// contain wildcards. An upTo of 0 means no upper bound.
	LastFor(filter string, upTo uint64, into *Record) error
	// LastSeqs returns, in ascending order, the last sequence at or below upTo of each subject that the filter
	// matches. An upTo of 0 means no upper bound. If the number of such sequences exceeds limit, LastSeqs returns nil
	// and false.
	LastSeqs(f *Filter, upTo uint64, limit int) ([]uint64, bool)
	// NumPending counts the messages that match f and whose sequence is at least fromSeq.
	NumPending(f *Filter, fromSeq uint64) uint64
	// SeqByTime returns the sequence of the first message whose timestamp is at or after unixNano, or LastSeq+1 if
	// there is none.
	SeqByTime(unixNano int64) uint64
	// SubjectState returns the state of one literal subject, with zeros if it has no messages.
	SubjectState(subject string) SubjectState
	// Subjects returns the state of each subject that the filter matches, in no particular order. The store's lock is
	// held while the loop body runs.
	Subjects(f *Filter) iter.Seq[SubjectState]
	// Deleted returns the gaps between the first and the last sequence. [J-13]
	Deleted() iter.Seq[SeqRange]
	// Expired returns the sequences of the messages whose TTL or max_age has passed by now (in Unix nanoseconds). The
	// limit argument caps their number, and those with an expired TTL come first. The second result is the time at
	// which to call Expired again, or 0 if no message is waiting to expire. If it is not after now, the result may be
	// incomplete. Expired does not remove the messages; the caller must. [J-26] [J-97]
	Expired(now int64, limit int, into []uint64) (due []uint64, next int64)
	// Consumers returns the sorted names of the consumers whose state is in the store.
	Consumers() []string
	// CheckRoom returns the error with which the limits would currently refuse the message, or nil if it fits.
	CheckRoom(r *Record) error
	// State returns the stream's totals and its first and last sequence, without scanning the messages.
	State() State

	// Sync writes all committed changes to stable storage, regardless of the sync level.
	Sync() error
	// Maintain does background work: it writes checkpoints, compacts files and releases caches. The budget argument is
	// roughly the most bytes that it copies; 0 selects a default. Maintain reports whether more work is worth doing.
	// Any goroutine may call it. [J-74]
	Maintain(budget int64) (more bool, err error)
	// Close commits, writes the checkpoint and releases everything.
	Close() error
}

// IncrementalStream is a Stream that can do long removals and reads in steps. The file and memory stores implement it.
// The methods are not part of Stream, which other programs may implement. The first group of methods may be called only
// by the stream's goroutine.
type IncrementalStream interface {
	Stream

	// PurgeBound returns the sequence below which Purge would remove the matching messages.
	PurgeBound(p Purge) uint64
	// TrimSubjects removes about budget of the oldest messages of the subjects that have more than maxMsgs. The first
	// call passes 0 as from, and each further call the result of the previous one, as long as more is true. The calls
	// may miss subjects if the store changes between them. The next Commit reports any error.
	TrimSubjects(maxMsgs uint64, from uint32, budget int) (next uint32, more bool)
	// SetRemovalList makes Append, Remove, Purge and SetLimits add the messages that they remove to l.
	SetRemovalList(l *RemovalList)

	// Prepare finds the subjects that f matches and returns their number, which may include subjects without messages.
	// If lastSeqsUpTo is not 0, it also does the work of the next call of LastSeqs with f and that bound. The bound
	// must not exceed the last sequence. Prepare holds up the stream's goroutine only for a moment at a time, so call
	// it on another.
	Prepare(f *Filter, lastSeqsUpTo uint64) (numSubjects int)
	// DropRemoved deletes the sequences of removed messages from seqs, which must be sorted and must all have had a
	// message. It returns the shortened slice, and reads no messages.
	DropRemoved(seqs []uint64) []uint64
	// CountDifference returns the number of messages that match f minus the number that match g. It fails unless the
	// two share so many subjects that this takes less time than NumPending would for f.
	CountDifference(f, g *Filter) (n int64, ok bool)
	// ReadSubjectPage reads the next part of p, and reports whether p is complete.
	ReadSubjectPage(p *subjects.Page) (done bool)
	// NewReverseReader returns a reader of the messages that match f, which may be nil. Nothing else may use f
	// afterwards.
	NewReverseReader(f *Filter) ReverseReader
	// NumConsumers returns the number of names in Consumers for which IsSourceCursor is false.
	NumConsumers() int
	// HasConsumer reports whether name is one of those that NumConsumers counts.
	HasConsumer(name string) bool
}

// TimedStream is an IncrementalStream whose timestamps may be out of order. The file and memory stores implement it.
// The methods are not part of IncrementalStream, which other programs may implement.
type TimedStream interface {
	IncrementalStream

	// SeqAfterTime returns a sequence below which are all messages whose timestamp is before unixNano. It differs from
	// SeqByTime only if timestamps are out of order, and is then the one to use as an upper bound.
	SeqAfterTime(unixNano int64) uint64
	// ListTTLs returns the messages that have a TTL, in no particular order. It may include removed ones.
	ListTTLs() []Expiry
}

// Consumer is the persistent state of one consumer. State gives read access to it without copying. Only the other
// methods change it, and each of them stages a few bytes in the stream's batch. A pull of a thousand messages with its
// acknowledgements therefore costs one write. [J-71]
type Consumer interface {
	// Name returns the consumer's name.
	Name() string
	// State returns the current state, not a copy. The caller must not modify it, and may read it only on the
	// stream's goroutine.
	State() *ConsumerState
	// Deliver records the first delivery of a message or, if d.Count is above 1, a redelivery. If noAck is set, the
	// message does not become pending and the ack floor advances immediately. [J-44]
	Deliver(d Delivery, noAck bool)
	// Ack acknowledges a pending message. If the parameter all is set, it also acknowledges every earlier message. It
	// reports whether any of these messages was pending. [J-44]
	Ack(streamSeq uint64, all bool) bool
	// GiveUp removes a message that has reached max_deliver from the pending set. If keep is set, the message stays
	// listed in ConsumerState.Redelivered. [jetstream-consumers.md 12]
	GiveUp(streamSeq uint64, keep bool) bool
	// Reset replaces the whole state, but keeps its Marks if s has none. [J-105]
	Reset(s ConsumerState)
}
