package natsstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// After a nats-server was killed, a stream's blocks can lack the last entries of its Raft log. The server either had
// not yet learned that those entries were committed, or had not yet written their messages to the blocks. This file
// reads those entries from the log.

// Log is the tail of a stream's Raft log on one of its servers.
type Log struct {
	// Term and Index identify the newest entry of the log. They are 0 if the log is empty.
	Term, Index uint64
	// Behind lists the changes that are in the Raft log but not yet in the stream's message blocks. They follow the
	// last stored message, in log order.
	Behind []Change
	// Missing is the number of messages that are neither in the stream's blocks nor in the Raft log. Log.Behind has
	// Skip changes for their sequences.
	Missing uint64
}

// Change is one change to a stream, read from its Raft log. Exactly one of Message, Skip, Delete and Purge is set.
type Change struct {
	// Message is a message to store under the next sequence. The stream may still have to reject it, because
	// nats-server before 2.12 logs a message first and checks it afterwards.
	Message *store.Record
	// Checked is set if the leader verified Nats-Expected-Last-Subject-Sequence before it logged the message.
	Checked bool
	// Skip is a number of sequences to skip without storing a message.
	Skip uint64
	// Delete is the sequence of a message to delete.
	Delete uint64
	Purge  *store.Purge
}

// Stored is what ReadLog needs to know about a stream: the last sequence in its message blocks, and the settings that
// affect the replay of its Raft log.
type Stored struct {
	// Last is the last sequence in the stream's blocks.
	Last uint64
	// Duplicates is the stream's duplicate window.
	Duplicates time.Duration
	// Mirror is set if the stream is a mirror. A mirror does not reject messages with duplicate IDs.
	Mirror bool
}

// maxLogTailBytes limits the total size in bytes of the changes in Log.Behind. Each change counts with an overhead of
// changeOverheadBytes in addition to its data.
const (
	maxLogTailBytes     = 256 << 20
	changeOverheadBytes = 64
)

var (
	errLogTailTooLarge = errors.New("the log has more after the newest message than any server leaves")
	errLogOutOfOrder   = errors.New("the logged messages after the newest one are out of order")
)

// ReadLog reads a stream's Raft log and returns the changes that the stream's blocks lack. If it returns an error,
// the Log still holds the changes that precede the failing entry.
func (c *Cluster) ReadLog(s *Stream, stored Stored) (*Log, error) {
	r := &logReader{Stored: stored, msgIDTimes: make(map[string]int64)}
	a := c.Streams[s.Ref]
	if a == nil || a.group == "" {
		return &r.log, nil
	}
	g, err := openGroupLog(c.groups, a.group, c.keys)
	if errors.Is(err, fs.ErrNotExist) {
		return &r.log, nil // the stream is not replicated
	}
	if err == nil {
		r.lastRecords, err = s.findLastRecords()
	}
	if err != nil {
		return &r.log, err
	}
	r.initFromSnapshot(g.snapshot)
	err = g.eachEntry(func(entry []byte) error {
		err := r.readEntry(entry)
		if r.err == nil {
			r.err = err
		}
		return nil
	})
	r.log.Term, r.log.Index = g.term, g.index
	return &r.log, errors.Join(err, r.err)
}

// logReader collects the changes in a stream's Raft log that the blocks lack. Whenever it reaches a message that the
// blocks already contain, it discards the changes collected so far.
type logReader struct {
	Stored
	// lastRecords holds the newest messages in the stream's blocks. The reader looks for them in the Raft log to find
	// where the blocks end, and drops each from the slice once it is found.
	lastRecords []store.Record

	log  Log
	size int   // total bytes of the changes collected in the log field
	err  error // the error after which no more changes were collected

	// lastSeq is the stream's last sequence after the changes collected so far, assuming that none of them is rejected.
	lastSeq uint64
	// numRejected counts the messages so far that nats-server logged but then rejected. The log numbers all messages,
	// so a message's stream sequence is its number in the log minus numRejected.
	numRejected uint64
	// msgIDTimes maps a Nats-Msg-Id to the time of its message, for messages that the leader did not check for
	// duplicates.
	msgIDTimes map[string]int64

	batch      []loggedMessage // messages of an atomic batch whose commit has not been read yet
	batchBytes int             // size of batch in bytes
}

// initFromSnapshot initializes the counters from the log's snapshot.
func (r *logReader) initFromSnapshot(snapshot []byte) {
	r.reset()
	s, err := parseSnapshot(snapshot)
	if err != nil {
		// Continue without the snapshot. It is needed mainly for the count of rejected messages, which
		// alignWithStoredMessages can also derive from the log.
		s = streamSnapshot{}
	}
	r.numRejected = s.Refused
	r.lastRecords = slices.DeleteFunc(r.lastRecords, func(end store.Record) bool { return end.Seq <= s.LastSeq || end.Seq > r.Last })
	if s.LastSeq <= r.lastSeq {
		return
	}
	if s.Messages == 0 {
		// The snapshot shows an empty stream, so the messages up to its last sequence were removed, not lost. Skip
		// their sequences without counting them as missing.
		r.addSkippedSeqs(s.LastSeq - r.lastSeq)
	} else {
		r.addMissingSeqs(s.LastSeq - r.lastSeq)
	}
}

// reset discards the changes collected so far, because the stream's blocks already include them.
func (r *logReader) reset() {
	r.log = Log{}
	r.size = 0
	r.err = nil
	r.lastSeq = r.Last
}

// readEntry adds the change that one log entry describes. It ignores the kinds of entries that do not affect
// messages.
func (r *logReader) readEntry(entry []byte) error {
	switch entry[0] {
	case storeMessage, storeCompressed:
		m, err := parseMessage(entry)
		if err != nil {
			return err
		}
		r.dropBatch(&m)
		return r.readMessage(&m)
	case stageMessage, commitBatch:
		return r.readBatchMessage(entry)
	case skipSequences:
		var skip struct{ First, Num uint64 }
		if err := json.Unmarshal(entry[1:], &skip); err != nil {
			return err
		}
		if end := skip.First + skip.Num - 1; skip.Num > 0 && end > r.lastSeq {
			r.addSkippedSeqs(end - r.lastSeq)
		}
	case deleteMessage:
		var d struct{ Seq uint64 }
		if err := json.Unmarshal(entry[1:], &d); err != nil || d.Seq == 0 {
			return err
		}
		r.add(Change{Delete: d.Seq}, 0)
	case purgeMessages:
		p, err := parsePurge(entry)
		if err != nil {
			return err
		}
		r.add(Change{Purge: &p}, len(p.Filter))
	}
	return nil
}

// readBatchMessage buffers a message of an atomic batch. If that message commits the batch, readBatchMessage then
// processes all buffered messages.
func (r *logReader) readBatchMessage(entry []byte) error {
	m, place, err := parseBatchMessage(entry)
	if err != nil {
		return err
	}
	if place == 1 {
		r.dropBatch(&m)
	}
	r.batchBytes += len(m.Subject) + len(m.Header) + len(m.Payload) + changeOverheadBytes
	if r.batchBytes > maxLogTailBytes {
		return errLogTailTooLarge
	}
	r.batch = append(r.batch, m)
	if entry[0] != commitBatch {
		return nil
	}
	batch := r.batch
	r.batch, r.batchBytes = nil, 0
	if uint64(len(batch)) != place {
		return fmt.Errorf("%w: a batch of %d messages has %d", errMalformedEntry, place, len(batch))
	}
	for i := range batch {
		if err := r.readMessage(&batch[i]); err != nil {
			return err
		}
	}
	return nil
}

// dropBatch discards the buffered messages of an atomic batch that a failed leader never committed. The next argument
// is the message that follows the batch in the Raft log.
//
// Each logged message has a number; its stream sequence is that number minus r.numRejected. If the numbering continues
// after the batch, dropBatch counts the discarded messages as rejected, so that later sequences are correct.
func (r *logReader) dropBatch(next *loggedMessage) {
	if n := len(r.batch); n > 0 && next.number == r.batch[n-1].number+1 {
		r.numRejected += uint64(n)
	}
	r.batch, r.batchBytes = nil, 0
}

// alignWithStoredMessages reports whether the logged message m is one of r.lastRecords, the newest messages in the
// stream's blocks. A match reveals the stream sequence of m. alignWithStoredMessages uses that sequence to correct
// r.numRejected.
func (r *logReader) alignWithStoredMessages(m *loggedMessage) bool {
	i := slices.IndexFunc(r.lastRecords, func(end store.Record) bool {
		same := end.Subject == nil || (bytes.Equal(end.Subject, m.Subject) && bytes.Equal(end.Payload, m.Payload))
		// All messages of an atomic batch have the same time, so compare the sequence too.
		return same && end.Time == m.Time && m.number-r.numRejected >= end.Seq
	})
	if i < 0 {
		return false
	}
	r.numRejected, r.lastRecords = m.number-r.lastRecords[i].Seq, r.lastRecords[i+1:]
	return true
}

// readMessage adds a logged message to the changes, unless the stream's blocks already contain it.
func (r *logReader) readMessage(m *loggedMessage) error {
	if m.number <= r.numRejected {
		return errLogOutOfOrder
	}
	seq, repeated := m.number-r.numRejected, r.deduplicate(m)
	switch {
	case r.alignWithStoredMessages(m), seq <= r.Last && r.lastSeq == r.Last:
		r.reset()
		return nil
	case seq <= r.lastSeq:
		return errLogOutOfOrder
	case seq > r.lastSeq+1:
		r.addMissingSeqs(seq - r.lastSeq - 1)
	}
	switch {
	case repeated:
		r.lastSeq++
	case len(m.Subject) == 0:
		r.addSkippedSeqs(1)
	default:
		r.lastSeq++
		rec := &store.Record{Time: m.Time, Subject: slices.Clone(m.Subject), Header: slices.Clone(m.Header), Payload: slices.Clone(m.Payload)}
		r.add(Change{Message: rec, Checked: m.checked}, len(m.Subject)+len(m.Header)+len(m.Payload))
	}
	return nil
}

// deduplicate reports whether nats-server rejected m as a duplicate when it applied the log. If not, it records the ID
// of m for later calls.
func (r *logReader) deduplicate(m *loggedMessage) bool {
	id := protocol.HeaderValue(m.Header, "Nats-Msg-Id")
	if m.checked || r.Mirror || len(id) == 0 {
		return false
	}
	if at, ok := r.msgIDTimes[string(id)]; ok && m.Time-at < int64(r.Duplicates) {
		return true
	}
	r.msgIDTimes[string(id)] = m.Time
	return false
}

func (r *logReader) addMissingSeqs(count uint64) {
	if r.err == nil {
		r.log.Missing += count
	}
	r.addSkippedSeqs(count)
}

func (r *logReader) addSkippedSeqs(count uint64) {
	r.lastSeq += count
	if n := len(r.log.Behind); r.err == nil && n > 0 && r.log.Behind[n-1].Skip > 0 {
		r.log.Behind[n-1].Skip += count
		return
	}
	r.add(Change{Skip: count}, 0)
}

// add appends c to log.Behind, unless an error has occurred or maxLogTailBytes would be exceeded. size is the number of
// bytes of data in c.
func (r *logReader) add(c Change, size int) {
	r.size += size + changeOverheadBytes
	if r.err == nil && r.size > maxLogTailBytes {
		r.err = errLogTailTooLarge
	}
	if r.err == nil {
		r.log.Behind = append(r.log.Behind, c)
	}
}

// findLastRecords returns up to two records that mark the end of the stream's blocks. The first is the newest message
// in the blocks, even if it is deleted. If an index or a tombstone shows a higher sequence, a second record has that
// sequence and its time, and no other fields.
func (s *Stream) findLastRecords() ([]store.Record, error) {
	var newest, gone store.Record
	seen := func(seq uint64, at int64) {
		if seq > gone.Seq {
			gone = store.Record{Seq: seq, Time: at}
		}
	}
	if s.index != nil {
		seen(s.index.last, s.index.lastTime)
	}
	for i := len(s.blocks) - 1; i >= 0 && newest.Seq == 0; i-- {
		if old := s.blockIndex(s.blocks[i]); old != nil {
			seen(old.last, old.lastTime)
		}
		if err := s.scanBlock(s.blocks[i], func(m *store.Record) { newest = *m }, seen); err != nil {
			return nil, err
		}
	}
	var ends []store.Record
	if newest.Seq > 0 {
		ends = append(ends, newest)
	}
	if gone.Seq > newest.Seq {
		ends = append(ends, gone)
	}
	return ends, nil
}
