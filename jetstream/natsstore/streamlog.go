package natsstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// Operation codes of the entries in a stream's Raft log, as observed in nats-server 2.9 to 2.15. The comments
// describe the data that follows the code.
const (
	storeMessage    = 4  // see parseMessage
	purgeMessages   = 5  // JSON
	deleteMessage   = 6  // JSON
	storeCompressed = 14 // as for storeMessage, but compressed
	skipSequences   = 15 // JSON; before 2.15, a mirror instead logs each skipped sequence as a subjectless message
	stageMessage    = 16 // atomic batch: ID length (2 bytes), ID, uvarint position, storeMessage or storeCompressed entry
	commitBatch     = 17 // as for stageMessage; used for the last message of the batch
)

var errMalformedEntry = errors.New("an entry is malformed")

// loggedMessage is a message in a stream's log.
type loggedMessage struct {
	store.Record
	// number is the message's position among all messages in the Raft log. Rejected messages get a number but no stream
	// sequence, so the number can be higher than the sequence.
	number uint64
	// checked is set if the leader checked the message ID and the expected subject sequence before logging the
	// message, as nats-server 2.11 and later do.
	checked bool
}

// parseMessage parses a log entry that stores a message. The entry has this layout, with sizes in bytes. Only
// nats-server 2.11 and later write the flags.
//
//	operation 1 | previous number 8 | time 8 | length 2, subject | length 2, reply |
//	length 2, header | length 4, payload | flags
func parseMessage(b []byte) (m loggedMessage, err error) {
	switch {
	case len(b) > 0 && b[0] == storeMessage:
		b = b[1:]
	case len(b) > 0 && b[0] == storeCompressed:
		b, err = decompressS2(b[1:])
		if err != nil {
			return m, err
		}
	default:
		return m, errMalformedEntry
	}
	if len(b) < 16 {
		return m, errMalformedEntry
	}
	m.number, m.Time = binary.LittleEndian.Uint64(b)+1, int64(binary.LittleEndian.Uint64(b[8:]))
	f := fieldReader{rest: b[16:]}
	m.Subject = f.next(2)
	f.next(2)
	m.Header, m.Payload = f.next(2), f.next(4)
	m.checked = len(f.rest) > 0
	return m, f.err
}

// parseBatchMessage parses a log entry with a message of an atomic batch. It also returns the message's position in the
// batch, starting at 1.
func parseBatchMessage(b []byte) (m loggedMessage, place uint64, err error) {
	f := fieldReader{rest: b[1:]}
	f.next(2)
	place, n := binary.Uvarint(f.rest)
	if f.err != nil || n <= 0 {
		return m, 0, errMalformedEntry
	}
	m, err = parseMessage(f.rest[n:])
	return m, place, err
}

// fieldReader reads length-prefixed byte strings.
type fieldReader struct {
	rest []byte
	err  error
}

// next returns the next field. lengthBytes is the size of the field's length prefix, 2 or 4.
func (f *fieldReader) next(lengthBytes int) (field []byte) {
	var length [8]byte
	if copy(length[:lengthBytes], f.rest) < lengthBytes {
		f.err = errMalformedEntry
		return nil
	}
	n, rest := binary.LittleEndian.Uint64(length[:]), f.rest[lengthBytes:]
	if n > uint64(len(rest)) {
		f.err = errMalformedEntry
		return nil
	}
	field, f.rest = rest[:n:n], rest[n:]
	return field
}

// parsePurge parses a log entry that purges messages. Replaying the entry must not remove newer messages, so the result
// is limited to the sequences that existed when the entry was logged. A purge with the "keep" option gets no such
// limit.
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
	LastSeq  uint64 `json:"last_seq"`
	Refused  uint64 `json:"clfs"` // number of logged messages that were rejected and got no sequence
}

// snapshotMagic is the first byte of a stream's Raft snapshot in the binary format of nats-server 2.10 and later,
// shown below. The snapshots of 2.9 are JSON.
//
//	42 | version 1 | uvarint messages, bytes, first sequence, last sequence, refused | ...
const snapshotMagic = 42

// parseSnapshot parses the Raft snapshot of a stream. Empty input yields the zero streamSnapshot.
func parseSnapshot(b []byte) (s streamSnapshot, err error) {
	if len(b) == 0 {
		return s, nil
	}
	if len(b) < 2 || b[0] != snapshotMagic {
		err = json.Unmarshal(b, &s)
		return s, err
	}
	v := store.Varints{Rest: b[2:]}
	s.Messages = v.Uint()
	_ = v.Uint()
	_ = v.Uint()
	s.LastSeq = v.Uint()
	s.Refused = v.Uint()
	if v.Bad {
		return streamSnapshot{}, errMalformedEntry
	}
	return s, nil
}
