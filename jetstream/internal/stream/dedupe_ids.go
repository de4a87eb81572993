package stream

// This file is on the hot path of message handling.

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
)

// msgIDs holds the message ids in a stream's duplicate window, so that no message is stored twice. Their times are by
// this server's clock, also on a follower. [J-23]
type msgIDs struct {
	window time.Duration
	lastID string   // id of the message with the stream's last sequence, or "" if it has no id
	latest int64    // no id has a later time, in Unix nanoseconds
	writes writeIDs // the ids that parseWriteID accepts; the fields below hold all others

	ids map[string]seqAndTime
	// oldestFirst lists ids in the order in which they expire. An element is stale, and is skipped, if its time differs
	// from the time in ids.
	oldestFirst []idAndTime
	head        int // index of the first entry of oldestFirst that has not expired

	spareRows []msgIDRecord // empty; reusable memory for the argument of addAll
}

// maxSpareRows limits the capacity of msgIDs.spareRows.
const maxSpareRows = 256

type seqAndTime struct {
	seq uint64
	at  int64 // Unix nanoseconds
}

type idAndTime struct {
	id string
	at int64
}

// add records the id of the message at seq. The now argument is in Unix nanoseconds.
func (d *msgIDs) add(id string, seq uint64, now int64) {
	if d.window <= 0 || id == "" {
		return
	}
	d.latest = max(d.latest, now)
	if number := parseWriteID(id); number != 0 {
		d.writes.add(number, seqAndTime{seq, now})
		return
	}
	if d.ids == nil {
		d.ids = make(map[string]seqAndTime)
	}
	d.ids[id] = seqAndTime{seq, now}
	d.oldestFirst = append(d.oldestFirst, idAndTime{id, now})
}

// addAll sorts rows by sequence and records their ids. It is used for ids that come from log entries or from another
// stream, rather than directly from publishers. leader converts their timestamps, and is nil if they are not from
// a new entry. The caller must not use rows afterwards.
func (d *msgIDs) addAll(rows []msgIDRecord, now int64, leader *leaderClock) {
	slices.SortStableFunc(rows, func(a, b msgIDRecord) int { return cmp.Compare(a.Seq, b.Seq) })
	d.limitTimes(now)
	for _, r := range rows {
		at := min(r.At, now)
		if leader != nil {
			at = leader.convertTime(r.At, now)
		}
		d.expire(at)
		d.add(r.ID, r.Seq, at)
		d.lastID = r.ID
	}
	clear(rows)
	if cap(rows) <= maxSpareRows {
		d.spareRows = rows[:0]
	}
}

// limitTimes dates the ids from the future to now. They would otherwise outlast the window, and keep all later ids in
// memory. [J-171]
func (d *msgIDs) limitTimes(now int64) {
	if d.latest > now+int64(clock.Tolerance) {
		d.changeTimes(func(at int64) int64 { return min(at, now) })
	}
}

// changeTimes replaces the time of each id. The function must keep their order.
func (d *msgIDs) changeTimes(change func(int64) int64) {
	d.latest = change(d.latest)
	for id, known := range d.ids {
		d.ids[id] = seqAndTime{known.seq, change(known.at)}
	}
	for i := d.head; i < len(d.oldestFirst); i++ {
		d.oldestFirst[i].at = change(d.oldestFirst[i].at)
	}
	for position := d.writes.first; position < d.writes.end; position++ {
		e := d.writes.entryAt(position)
		e.at = change(e.at)
	}
}

// setSeq replaces the provisional sequence of an id with the sequence that the store has assigned.
func (d *msgIDs) setSeq(id string, seq uint64) {
	if e := d.writes.find(parseWriteID(id)); e != nil {
		e.seq = seq
	} else if s, ok := d.ids[id]; ok {
		s.seq = seq
		d.ids[id] = s
	}
}

// remove forgets an id because the store has refused its message.
func (d *msgIDs) remove(id string) {
	d.writes.remove(d.writes.find(parseWriteID(id)))
	delete(d.ids, id)
}

// removeAfter forgets the ids of the messages after sequence seq, which were rolled back.
func (d *msgIDs) removeAfter(seq uint64) {
	for id, s := range d.ids {
		if s.seq == 0 || s.seq > seq {
			delete(d.ids, id)
		}
	}
	for e := range d.writes.all {
		if e.seq == 0 || e.seq > seq {
			d.writes.remove(e)
		}
	}
}

// findSeq returns the sequence of the message with the given id, and whether that id is in the duplicate window.
func (d *msgIDs) findSeq(id []byte, now int64) (uint64, bool) {
	s, ok := d.ids[string(id)]
	if e := d.writes.find(parseWriteID(id)); e != nil {
		s, ok = e.seqAndTime, true
	}
	if !ok || now-s.at >= int64(d.window) {
		return 0, false
	}
	return s.seq, true
}

// expire forgets the ids that are older than the window.
func (d *msgIDs) expire(now int64) {
	d.writes.expire(now, d.window)
	for d.head < len(d.oldestFirst) && now-d.oldestFirst[d.head].at >= int64(d.window) {
		a := d.oldestFirst[d.head]
		d.oldestFirst[d.head] = idAndTime{}
		d.head++
		if s, ok := d.ids[a.id]; ok && s.at == a.at {
			delete(d.ids, a.id)
		}
	}
	if d.head > 1024 && d.head*2 > len(d.oldestFirst) {
		d.oldestFirst = append(d.oldestFirst[:0], d.oldestFirst[d.head:]...)
		d.head = 0
	}
}

// msgIDRecord is a message id with the sequence and time of its message.
type msgIDRecord struct {
	ID  string `json:"id"`
	Seq uint64 `json:"seq"`
	At  int64  `json:"at"` // Unix nanoseconds
}

// allRecords returns all ids: first those of clients, then those of the servers' writes, each oldest first.
func (d *msgIDs) allRecords() (list []msgIDRecord) {
	queued := d.oldestFirst[d.head:]
	list = slices.Grow(list, len(d.ids))
	// An id can be in oldestFirst twice with the same time, if it was rolled back and added again. List it only once.
	var listed map[string]bool
	if len(queued) != len(d.ids) {
		listed = make(map[string]bool, len(d.ids))
	}
	for _, a := range queued {
		known, ok := d.ids[a.id]
		if !ok || known.at != a.at || listed[a.id] {
			continue
		}
		if listed != nil {
			listed[a.id] = true
		}
		list = append(list, msgIDRecord{a.id, known.seq, a.at})
	}
	for e := range d.writes.all {
		list = append(list, msgIDRecord{formatWriteID(e.number), e.seq, e.at})
	}
	return list
}

// findID returns the id of the message at seq, or "" if the id is not known.
func (d *msgIDs) findID(seq uint64) string {
	for id, known := range d.ids {
		if known.seq == seq {
			return id
		}
	}
	for e := range d.writes.all {
		if e.seq == seq {
			return formatWriteID(e.number)
		}
	}
	return ""
}

// savedMsgIDs is the on-disk form of the message ids up to sequence Seq. With it, a restart does not have to read those
// messages to find their ids. [J-74]
type savedMsgIDs struct {
	Seq  uint64        `json:"seq"`
	Last string        `json:"last,omitempty"` // id of the message at Seq
	IDs  []msgIDRecord `json:"ids,omitempty"`
	// Requests are the API requests that a replicated stream's log has recorded.
	Requests []proxy.Record `json:"requests,omitempty"`
	// HasNoWindow is set if the stream had no duplicate window, so that IDs says nothing about the messages up to Seq.
	HasNoWindow bool `json:"no_window,omitempty"`
}
