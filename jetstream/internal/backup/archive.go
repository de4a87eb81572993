package backup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// An archive is the content of a stream snapshot, in the format of nats-server 2.15: an S2 stream of
//
//	NATSARC1
//	entry ...
//	entry of zeros
//
// where an entry is
//
//	+-------------+------------+-------------+----------------+-----------------+------+--------+---------+
//	| name length | time       | sequence    | header length  | payload length  | name | header | payload |
//	+-------------+------------+-------------+----------------+-----------------+------+--------+---------+
//	  uvarint       varint ns    uvarint       uvarint          uvarint
//
// The name of a message's entry is the message's subject. The other entries have sequence 0 and precede the messages:
// first "state.json", then "consumers/<name>" for each consumer. [jetstream-api.md 11]
//
// This package also reads two older formats. The archives of midge's first releases begin with the stream configuration
// and end with the consumers. Before 2.15, nats-server wrote a tar archive of the stream's directory.
const archiveMagic = "NATSARC1"

// Names of entries that are not messages.
const (
	stateEntryName      = "state.json"
	consumerEntryPrefix = "consumers/"

	// These names occur only in the archives of midge's first releases.
	legacyStreamEntry = "stream"
	legacyStateEntry  = "state"
)

// archiveEntry is one entry of an archive: a message, a consumer or the stream's state.
type archiveEntry struct {
	name            string
	time            int64 // Unix nanoseconds
	seq             uint64
	header, payload []byte
	// unreadBytes is the size of a consumer's payload, which readEntry leaves to its caller because it has no fixed
	// limit.
	unreadBytes int64
}

// ErrMalformed means that the data is not a valid archive.
var ErrMalformed = errors.New("snapshot is malformed")

var errCutShort = fmt.Errorf("%w: it was cut short", ErrMalformed)

// appendTo appends the encoding of the entry.
func (e *archiveEntry) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(e.name)))
	b = binary.AppendVarint(b, e.time)
	b = binary.AppendUvarint(b, e.seq)
	b = binary.AppendUvarint(b, uint64(len(e.header)))
	b = binary.AppendUvarint(b, uint64(len(e.payload)))
	return append(append(append(b, e.name...), e.header...), e.payload...)
}

// readEntry reads the next entry, or returns io.EOF at the end of the input. It calls the reserve function before it
// allocates memory for the entry.
func readEntry(r *bufio.Reader, reserve func(bytes int) error) (*archiveEntry, error) {
	nameLen, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	e := new(archiveEntry)
	var headerLen, payloadLen uint64
	e.time, err = binary.ReadVarint(r)
	if err == nil {
		e.seq, err = binary.ReadUvarint(r)
		if err == nil {
			headerLen, err = binary.ReadUvarint(r)
			if err == nil {
				payloadLen, err = binary.ReadUvarint(r)
			}
		}
	}
	isTooLong := nameLen > 1<<16 || headerLen > store.MaxRecordBytes || payloadLen > math.MaxInt64
	if err != nil || isTooLong {
		return nil, ErrMalformed
	}
	if e.seq == 0 && payloadLen > 0 && !hasJSONObjectAt(r, int(nameLen+headerLen)) {
		return nil, ErrMalformed
	}
	if e.seq == 0 && hasConsumerName(r, int(nameLen)) {
		e.unreadBytes, payloadLen = int64(payloadLen), 0
	}
	if payloadLen > store.MaxRecordBytes-headerLen {
		return nil, ErrMalformed
	}
	b, err := readN(r, int(nameLen+headerLen+payloadLen), reserve)
	if err != nil {
		return nil, err
	}
	e.name = string(b[:nameLen])
	e.header = b[nameLen : nameLen+headerLen]
	e.payload = b[nameLen+headerLen:]
	return e, nil
}

// hasConsumerName reports whether the next nameLen bytes of r are the name of a consumer's entry. It only peeks.
func hasConsumerName(r *bufio.Reader, nameLen int) bool {
	b, err := r.Peek(min(nameLen, len(consumerEntryPrefix)))
	return err == nil && string(b) == consumerEntryPrefix
}

// hasJSONObjectAt reports whether a JSON object begins after the next skip bytes of r. It only peeks, so skip must be
// smaller than r's buffer. The caller passes the size of an entry's name and header, which is small enough for any
// valid consumer.
func hasJSONObjectAt(r *bufio.Reader, skip int) bool {
	b, err := r.Peek(skip + 1)
	return err == nil && b[skip] == '{'
}

// readN reads exactly n bytes. Because n is untrusted, the buffer grows as the data arrives: it is never larger than
// twice the bytes read so far plus 1 MiB.
func readN(r io.Reader, n int, reserve func(bytes int) error) ([]byte, error) {
	var b []byte
	for len(b) < n {
		step := min(n-len(b), 1<<20)
		if err := reserve(step); err != nil {
			return nil, err
		}
		if len(b)+step > cap(b) {
			b = append(make([]byte, 0, min(n, 2*len(b)+step)), b...)
		}
		b = b[:len(b)+step]
		if _, err := io.ReadFull(r, b[len(b)-step:]); errors.Is(err, ErrTooLarge) {
			return nil, err
		} else if err != nil {
			return nil, ErrMalformed
		}
	}
	return b, nil
}
