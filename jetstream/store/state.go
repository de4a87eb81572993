package store

import "time"

// State is the store's part of the "state" object in a stream info response. [J-13: A 6.1]
type State struct {
	Messages uint64
	Bytes    uint64 // total size of the messages, as FileMsgBytes or MemoryMsgBytes counts it
	// Overhead is the number of extra bytes that a file stream would count for the same messages, on top of Bytes. It
	// is 0 except for a replicated memory stream. Such a stream is kept in a file store but counts sizes as a memory
	// stream does.
	Overhead uint64
	// FirstSeq is the sequence of the first message. If the stream is empty it is LastSeq+1, or 0 if the stream was
	// never used and has no configured first sequence.
	FirstSeq  uint64
	FirstTime time.Time // zero if the stream is empty
	LastSeq   uint64
	LastTime  time.Time
	// Subjects is the number of subjects that have at least one message. Deleted is the number of sequences between
	// FirstSeq and LastSeq that have no message, including lost messages.
	Subjects int
	Deleted  uint64
	Lost     Lost
	// Applied is the log index that was passed to the last Commit. A replica resumes applying its Raft log after this
	// index.
	Applied uint64
	// LastSync is when acknowledged data last reached stable storage.
	LastSync time.Time
}

// Lost describes the messages that are damaged on disk. It is the "lost" field of a stream's state, and lost messages
// make /healthz report an error. [J-66]
type Lost struct {
	// Seqs lists the lost sequences in ascending order. It has at most LostListed elements.
	Seqs []uint64
	// Count is the total number of lost messages, including those that Seqs omits.
	Count uint64
	// Bytes is the size of the damaged regions on disk.
	Bytes uint64
}

// LostListed is the maximum number of sequences in Lost.Seqs.
const LostListed = 10000

// SubjectState is the message count and the first and last sequence of one subject.
type SubjectState struct {
	Subject  string
	Messages uint64
	First    uint64
	Last     uint64
}

// Purge selects the messages that Stream.Purge removes. Seq and Keep are mutually exclusive. [J-14: A 6.3]
type Purge struct {
	// Filter restricts the purge to matching subjects. An empty filter matches all subjects.
	Filter string
	// Seq, if not 0, restricts the purge to messages with a lower sequence.
	Seq uint64
	// Keep is the number of newest matching messages to keep.
	Keep uint64
}

// SeqRange is a range of sequences that includes both First and Last.
type SeqRange struct{ First, Last uint64 }
