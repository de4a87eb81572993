// Package dedupe remembers the ids of messages, so that none is stored twice.
package stream

// Hot path.

import (
	"cmp"
	"slices"
	"time"
)

// msgIDs are the ids of messages within a window of time. [J-23]
type msgIDs struct {
	Window time.Duration
	ids    map[string]seenID
	order  []agedID // by time; entries of ids that were replaced are passed over
	head   int
	Last   string // id of the last message that has a sequence, "" if it has none
}

type seenID struct {
	seq uint64
	at  int64 // Unix nanoseconds
}

type agedID struct {
	id string
	at int64
}

// Remember notes an id.
func (d *msgIDs) Remember(id string, seq uint64, now int64) {
	if d.Window <= 0 || id == "" {
		return
	}
	if d.ids == nil {
		d.ids = make(map[string]seenID)
	}
	d.ids[id] = seenID{seq, now}
	d.order = append(d.order, agedID{id, now})
}

// RememberAll remembers the ids of messages that were stored elsewhere, in the order of their sequences.
func (d *msgIDs) RememberAll(rows []idRow) {
	slices.SortStableFunc(rows, func(a, b idRow) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, r := range rows {
		d.Expire(r.At)
		d.Remember(r.ID, r.Seq, r.At)
		d.Last = r.ID
	}
}

// Set corrects the sequence of an id that was just added.
func (d *msgIDs) Set(id string, seq uint64) {
	if s, ok := d.ids[id]; ok {
		s.seq = seq
		d.ids[id] = s
	}
}

// Remove forgets an id whose message was not stored after all.
func (d *msgIDs) Remove(id string) { delete(d.ids, id) }

// Undo forgets the ids of messages behind the last one, which were not stored
// after all.
func (d *msgIDs) Undo(last uint64) {
	for id, s := range d.ids {
		if s.seq == 0 || s.seq > last {
			delete(d.ids, id)
		}
	}
}

// Find returns the sequence stored under an id within the window.
func (d *msgIDs) Find(id []byte, now int64) (uint64, bool) {
	s, ok := d.ids[string(id)]
	if !ok || now-s.at >= int64(d.Window) {
		return 0, false
	}
	return s.seq, true
}

// Expire forgets what is older than the window.
func (d *msgIDs) Expire(now int64) {
	for d.head < len(d.order) && now-d.order[d.head].at >= int64(d.Window) {
		a := d.order[d.head]
		d.order[d.head] = agedID{}
		d.head++
		if s, ok := d.ids[a.id]; ok && s.at == a.at {
			delete(d.ids, a.id)
		}
	}
	if d.head > 1024 && d.head*2 > len(d.order) {
		d.order = append(d.order[:0], d.order[d.head:]...)
		d.head = 0
	}
}

// idRow is an id with its message.
type idRow struct {
	ID  string `json:"id"`
	Seq uint64 `json:"seq"`
	At  int64  `json:"at"` // Unix nanoseconds
}

// Rows returns all ids, the oldest first.
func (d *msgIDs) Rows() (list []idRow) {
	listed := make(map[string]bool, len(d.ids)) // one that was taken back may have come again at the same time
	for _, a := range d.order[d.head:] {
		if known, ok := d.ids[a.id]; ok && known.at == a.at && !listed[a.id] {
			listed[a.id] = true
			list = append(list, idRow{a.id, known.seq, a.at})
		}
	}
	return list
}

// FindID returns the id of a message, "" if it is not known.
func (d *msgIDs) FindID(seq uint64) string {
	for id, known := range d.ids {
		if known.seq == seq {
			return id
		}
	}
	return ""
}

// savedIDs is what is remembered of ids over a restart, so that no messages
// have to be read for them: those up to a sequence. [J-74]
type savedIDs struct {
	Seq  uint64  `json:"seq"`
	Last string  `json:"last,omitempty"`
	IDs  []idRow `json:"ids,omitempty"`
}
