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

// The blocks of a killed server lag behind the stream's Raft log: the server had not yet learned that the last
// entries were committed, or had acknowledged them and not written the blocks yet.

// Log is the tail of a stream's Raft log on one of its servers.
type Log struct {
	// Term and Index are those of its newest entry, 0 if there is none.
	Term, Index uint64
	// Behind are the changes that follow the stream's last sequence, in their order.
	Behind []Change
	// Missing counts the sequences that Behind skips because neither blocks nor log have them.
	Missing uint64
}

// Change is an entry of a stream's log. One of Message, Skip, Delete and Purge is set.
type Change struct {
	// Message gets the next sequence, unless the stream refuses it: releases before 2.12 log
	// messages first and check them afterwards.
	Message *store.Record
	// Checked is set if the message was logged only after Nats-Expected-Last-Subject-Sequence was met.
	Checked bool
	// Skip is how many sequences get no message.
	Skip uint64
	// Delete is the sequence of a message that is deleted.
	Delete uint64
	Purge  *store.Purge
}

// Stored describes the stream whose log is read.
type Stored struct {
	// Last is the last sequence in its blocks.
	Last uint64
	// Duplicates is its duplicate window.
	Duplicates time.Duration
	// Mirror is set if it is a mirror, which keeps messages with the same ID.
	Mirror bool
}

// maxBehind bounds the bytes of the changes that follow the blocks. Each change counts changeBytes extra.
const (
	maxBehind   = 256 << 20
	changeBytes = 64
)

var (
	errBehind = errors.New("there is more behind the newest message than any server leaves")
	errOrder  = errors.New("the messages behind the newest one are out of order")
)

// ReadLog reads a stream's Raft log. With an error it returns the changes before the entry that caused it.
func (c *Cluster) ReadLog(s *Stream, stored Stored) (*Log, error) {
	r := &logReader{Stored: stored, ids: make(map[string]int64)}
	a := c.Streams[s.Ref]
	if a == nil || a.group == "" {
		return &r.log, nil
	}
	g, err := openGroup(c.groups, a.group, c.keys)
	if errors.Is(err, fs.ErrNotExist) {
		return &r.log, nil // the stream is not replicated
	}
	if err == nil {
		r.ends, err = s.findEnds()
	}
	if err != nil {
		return &r.log, err
	}
	r.beginAt(g.snapshot)
	err = g.each(func(entry []byte) error {
		if err := r.readEntry(entry); r.err == nil {
			r.err = err
		}
		return nil
	})
	r.log.Term, r.log.Index = g.term, g.index
	return &r.log, errors.Join(err, r.err)
}

// logReader collects the changes of a log, and starts over at each message that the stream already has.
type logReader struct {
	Stored
	ends []store.Record // see findEnds; those that the log has not reached yet

	log  Log
	size int   // of log.Behind
	err  error // why log.Behind ends early

	last    uint64           // the last sequence with log.Behind, if none of it is refused
	refused uint64           // a message's number minus its sequence
	ids     map[string]int64 // times of the messages with ids that were not checked
	batch   []loggedMessage  // an atomic batch before its commit
	staged  int              // its bytes
}

// beginAt initializes the counters from the log's snapshot.
func (r *logReader) beginAt(snapshot []byte) {
	r.reset()
	s, err := parseSnapshot(snapshot)
	if err != nil {
		s = streamSnapshot{} // reachesEnd finds the numbers then
	}
	r.refused = s.Refused
	r.ends = slices.DeleteFunc(r.ends, func(end store.Record) bool { return end.Seq <= s.Last || end.Seq > r.Last })
	switch {
	case s.Last <= r.last:
	case s.Messages == 0: // what the blocks lack was removed anyway
		r.addSkip(s.Last - r.last)
	default:
		r.addMissing(s.Last - r.last)
	}
}

// reset drops the changes so far: the stream has them.
func (r *logReader) reset() {
	r.log, r.size, r.err, r.last = Log{}, 0, nil, r.Last
}

// readEntry adds the change of one entry. Other kinds of entries change no message.
func (r *logReader) readEntry(entry []byte) error {
	switch entry[0] {
	case storeMessage, storePacked:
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
		if end := skip.First + skip.Num - 1; skip.Num > 0 && end > r.last {
			r.addSkip(end - r.last)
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

// readBatchMessage holds the messages of an atomic batch back until its commit.
func (r *logReader) readBatchMessage(entry []byte) error {
	m, place, err := parseBatchMessage(entry)
	if err != nil {
		return err
	}
	if place == 1 {
		r.dropBatch(&m)
	}
	if r.staged += len(m.Subject) + len(m.Header) + len(m.Payload) + changeBytes; r.staged > maxBehind {
		return errBehind
	}
	r.batch = append(r.batch, m)
	if entry[0] != commitBatch {
		return nil
	}
	batch := r.batch
	if r.batch, r.staged = nil, 0; uint64(len(batch)) != place {
		return fmt.Errorf("%w: a batch of %d messages has %d", errEntry, place, len(batch))
	}
	for i := range batch {
		if err := r.readMessage(&batch[i]); err != nil {
			return err
		}
	}
	return nil
}

// dropBatch drops a batch whose leader failed before the commit. The number of next may or may not include its
// messages.
func (r *logReader) dropBatch(next *loggedMessage) {
	if n := len(r.batch); n > 0 && next.number == r.batch[n-1].number+1 {
		r.refused += uint64(n)
	}
	r.batch, r.staged = nil, 0
}

// reachesEnd reports whether m is a message that the stream ends with. Its sequence is known then,
// and so is how many messages were refused before it.
func (r *logReader) reachesEnd(m *loggedMessage) bool {
	i := slices.IndexFunc(r.ends, func(end store.Record) bool {
		same := end.Subject == nil || bytes.Equal(end.Subject, m.Subject) && bytes.Equal(end.Payload, m.Payload)
		return same && end.Time == m.Time && m.number-r.refused >= end.Seq // the messages of a batch have one time
	})
	if i < 0 {
		return false
	}
	r.refused, r.ends = m.number-r.ends[i].Seq, r.ends[i+1:]
	return true
}

// readMessage adds a message, unless the stream has it.
func (r *logReader) readMessage(m *loggedMessage) error {
	if m.number <= r.refused {
		return errOrder
	}
	seq, repeated := m.number-r.refused, r.isRepeated(m)
	switch {
	case r.reachesEnd(m), seq <= r.Last && r.last == r.Last:
		r.reset()
		return nil
	case seq <= r.last:
		return errOrder
	case seq > r.last+1:
		r.addMissing(seq - r.last - 1)
	}
	switch {
	case repeated:
		r.last++
	case len(m.Subject) == 0:
		r.addSkip(1)
	default:
		r.last++
		rec := &store.Record{Time: m.Time, Subject: slices.Clone(m.Subject), Header: slices.Clone(m.Header), Payload: slices.Clone(m.Payload)}
		r.add(Change{Message: rec, Checked: m.checked}, len(m.Subject)+len(m.Header)+len(m.Payload))
	}
	return nil
}

// isRepeated reports whether a message was refused as a duplicate, and otherwise remembers its ID.
func (r *logReader) isRepeated(m *loggedMessage) bool {
	id := protocol.HeaderValue(m.Header, "Nats-Msg-Id")
	if m.checked || r.Mirror || len(id) == 0 {
		return false
	}
	if at, ok := r.ids[string(id)]; ok && m.Time-at < int64(r.Duplicates) {
		return true
	}
	r.ids[string(id)] = m.Time
	return false
}

func (r *logReader) addMissing(count uint64) {
	if r.err == nil {
		r.log.Missing += count
	}
	r.addSkip(count)
}

func (r *logReader) addSkip(count uint64) {
	r.last += count
	if n := len(r.log.Behind); r.err == nil && n > 0 && r.log.Behind[n-1].Skip > 0 {
		r.log.Behind[n-1].Skip += count
		return
	}
	r.add(Change{Skip: count}, 0)
}

// add adds a change with some bytes of text, unless an earlier one could not be added.
func (r *logReader) add(c Change, size int) {
	if r.size += size + changeBytes; r.err == nil && r.size > maxBehind {
		r.err = errBehind
	}
	if r.err == nil {
		r.log.Behind = append(r.log.Behind, c)
	}
}

// findEnds returns the newest message in the blocks, deleted or not, followed by the sequence and time of a
// newer one if only an index or a tombstone records that.
func (s *Stream) findEnds() ([]store.Record, error) {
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
