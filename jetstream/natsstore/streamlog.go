package natsstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// Operations in a stream's Raft log, as observed with the releases 2.9 to 2.15.
const (
	storeMessage  = 4  // see parseMessage
	purgeMessages = 5  // JSON
	deleteMessage = 6  // JSON
	storePacked   = 14 // storeMessage, compressed
	skipSequences = 15 // JSON; before 2.15 a mirror logs a message without subject for each
	stageMessage  = 16 // of an atomic batch: length 2, id | uvarint place | storeMessage or storePacked
	commitBatch   = 17 // the same for its last message
)

var errEntry = errors.New("an entry is malformed")

// loggedMessage is a message in a stream's log.
type loggedMessage struct {
	store.Record
	// number is its sequence plus the number of logged messages that were refused before it.
	number uint64
	// checked is set if the leader checked its ID and its expected subject sequence before logging it, as
	// releases since 2.11 do.
	checked bool
}

// parseMessage reads an entry that stores a message. The flags are there since 2.11.
//
//	4 | number before 8 | time 8 | length 2, subject | length 2, reply | length 2, header | length 4, payload | flags
func parseMessage(b []byte) (m loggedMessage, err error) {
	switch {
	case len(b) > 0 && b[0] == storeMessage:
		b = b[1:]
	case len(b) > 0 && b[0] == storePacked:
		if b, err = decode(b[1:]); err != nil {
			return m, err
		}
	default:
		return m, errEntry
	}
	if len(b) < 16 {
		return m, errEntry
	}
	m.number, m.Time = binary.LittleEndian.Uint64(b)+1, int64(binary.LittleEndian.Uint64(b[8:]))
	f := fields{rest: b[16:]}
	m.Subject = f.next(2)
	f.next(2)
	m.Header, m.Payload = f.next(2), f.next(4)
	m.checked = len(f.rest) > 0
	return m, f.err
}

// parseBatchMessage reads an entry with a message of an atomic batch, and its position in the batch, from 1.
func parseBatchMessage(b []byte) (m loggedMessage, place uint64, err error) {
	f := fields{rest: b[1:]}
	f.next(2)
	place, n := binary.Uvarint(f.rest)
	if f.err != nil || n <= 0 {
		return m, 0, errEntry
	}
	m, err = parseMessage(f.rest[n:])
	return m, place, err
}

// fields reads length-prefixed byte strings.
type fields struct {
	rest []byte
	err  error
}

// next returns the next field, whose length takes 2 or 4 bytes.
func (f *fields) next(lengthBytes int) (field []byte) {
	var length [8]byte
	if copy(length[:lengthBytes], f.rest) < lengthBytes {
		f.err = errEntry
		return nil
	}
	n, rest := binary.LittleEndian.Uint64(length[:]), f.rest[lengthBytes:]
	if n > uint64(len(rest)) {
		f.err = errEntry
		return nil
	}
	field, f.rest = rest[:n:n], rest[n:]
	return field
}

// parsePurge reads an entry that purges messages. The purge ends at what was the last sequence then,
// so that it can be repeated later.
func parsePurge(b []byte) (store.Purge, error) {
	var p struct {
		Last    uint64 `json:"last_seq"`
		Request struct {
			Filter string `json:"filter"`
			Seq    uint64 `json:"seq"`
			Keep   uint64 `json:"keep"`
		} `json:"request"`
	}
	err := json.Unmarshal(b[1:], &p)
	purge := store.Purge{Filter: p.Request.Filter, Seq: p.Request.Seq, Keep: p.Request.Keep}
	if purge.Keep == 0 && (purge.Seq == 0 || purge.Seq > p.Last) {
		purge.Seq = p.Last + 1
	}
	return purge, err
}

// streamSnapshot is a stream's state before the first entry of its log.
type streamSnapshot struct {
	Messages uint64 `json:"messages"`
	Last     uint64 `json:"last_seq"`
	Refused  uint64 `json:"clfs"` // logged messages that got no sequence
}

// snapshotMagic begins a snapshot since 2.10; that of 2.9 is JSON.
//
//	42 | version 1 | uvarint messages, bytes, first sequence, last sequence, refused | ...
const snapshotMagic = 42

// parseSnapshot reads the snapshot of a stream's log, which may be empty.
func parseSnapshot(b []byte) (s streamSnapshot, err error) {
	if len(b) == 0 {
		return s, nil
	}
	if len(b) < 2 || b[0] != snapshotMagic {
		err = json.Unmarshal(b, &s)
		return s, err
	}
	v := store.Varints{Rest: b[2:]}
	s.Messages, _, _, s.Last, s.Refused = v.Uint(), v.Uint(), v.Uint(), v.Uint(), v.Uint()
	if v.Bad {
		return streamSnapshot{}, errEntry
	}
	return s, nil
}
