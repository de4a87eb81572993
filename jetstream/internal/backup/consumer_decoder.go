package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// consumerDecoder decodes the JSON form of an archivedConsumer as it arrives. The text has about 60 bytes for each
// pending message, so only one value of it is held at a time.
type consumerDecoder struct {
	json   *json.Decoder
	budget *limitedDecompressor

	from          io.Reader
	unreadBytes   int64 // of the archive's entry
	readBytes     int64
	bufferedBytes int64 // the most that the json.Decoder has held; that much is reserved
	maxValueBytes int64

	numEntries     int64 // pending and redelivered messages so far
	allowedEntries int64 // how many of them do not count against memoryAllowance

	consumer         Consumer // without Config and State
	config           json.RawMessage
	delivered, floor archivedSequencePair
	pending          []store.Pending
	redelivered      map[uint64]uint64
	marks            []byte
}

// decodeConsumer reads an entry's payload of the given size. The result has no Config, whose text is returned instead.
func decodeConsumer(from io.Reader, size, maxConfigBytes int64, budget *limitedDecompressor) (c *Consumer, config []byte, err error) {
	d := &consumerDecoder{
		budget: budget, from: from, unreadBytes: size, maxValueBytes: maxConfigBytes,
		allowedEntries: 2 * budget.messageCount(), redelivered: make(map[uint64]uint64),
	}
	d.json = json.NewDecoder(d)
	if err := d.decodeObject(d.decodeConsumerMember); err != nil {
		return nil, nil, err
	}
	if _, err := d.json.Token(); !errors.Is(err, io.EOF) {
		return nil, nil, ErrMalformed
	}
	c = new(d.consumer)
	c.State = natsstore.NewState(store.SeqPair(d.delivered), store.SeqPair(d.floor), d.pending, d.redelivered)
	if d.marks != nil {
		v := store.Varints{Rest: d.marks}
		c.State.Marks = v.Marks()
		if v.Bad || len(v.Rest) > 0 {
			return nil, nil, ErrMalformed
		}
	}
	return c, d.config, nil
}

// Read implements io.Reader for the json.Decoder, and limits how much that holds.
func (d *consumerDecoder) Read(p []byte) (int, error) {
	if d.unreadBytes == 0 {
		return 0, io.EOF
	}
	held := d.readBytes - d.json.InputOffset()
	if held > d.maxValueBytes {
		return 0, fmt.Errorf("its configuration or another value has more than %d bytes: raise max_payload", d.maxValueBytes)
	}
	n := min(int64(len(p)), d.unreadBytes, d.maxValueBytes+1-held)
	if more := held + n - d.bufferedBytes; more > 0 {
		// The buffer doubles when it grows, and a value is copied out of it.
		if err := d.budget.addUsage(3*more, 0); err != nil {
			return 0, err
		}
		d.bufferedBytes += more
	}
	// Fill the buffer, because the json.Decoder scans white space again after each read.
	if _, err := io.ReadFull(d.from, p[:n]); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, errCutShort
	} else if err != nil {
		return 0, err
	}
	d.readBytes += n
	d.unreadBytes -= n
	return int(n), nil
}

// decodeObject reads an object or null. It calls decodeMember with each key, to read that key's value.
func (d *consumerDecoder) decodeObject(decodeMember func(key string) error) error {
	token, err := d.json.Token()
	if err != nil || token == nil {
		return err
	}
	if token != json.Delim('{') {
		return ErrMalformed
	}
	for {
		token, err := d.json.Token()
		key, isKey := token.(string)
		if !isKey { // the object has ended, or there is an error
			return err
		}
		if err := decodeMember(key); err != nil {
			return err
		}
	}
}

func (d *consumerDecoder) decodeConsumerMember(key string) error {
	switch key {
	case "created":
		return d.json.Decode(&d.consumer.Created)
	case "start":
		return d.json.Decode(&d.consumer.StartSeq)
	case "resume":
		return d.json.Decode(&d.consumer.ResumeSeq)
	case "config":
		return d.json.Decode(&d.config)
	case "marks":
		return d.decodeObject(d.decodeMarksPart)
	case "state":
		return d.decodeObject(d.decodeStateMember)
	}
	return d.json.Decode(new(json.RawMessage))
}

func (d *consumerDecoder) decodeStateMember(key string) error {
	switch key {
	case "delivered":
		return d.json.Decode(&d.delivered)
	case "ack_floor":
		return d.json.Decode(&d.floor)
	case "pending":
		return d.decodeObject(d.decodePending)
	case "redelivered":
		return d.decodeObject(d.decodeRedelivered)
	}
	return d.json.Decode(new(json.RawMessage))
}

func (d *consumerDecoder) decodeMarksPart(string) error {
	var part []byte
	if err := d.json.Decode(&part); err != nil {
		return err
	}
	d.marks = append(d.marks, part...)
	return d.budget.addUsage(int64(len(part))*markBytes/minEncodedMarkBytes, 0)
}

func (d *consumerDecoder) decodePending(key string) error {
	var p archivedPending
	seq, err := d.decodeEntry(key, &p)
	d.pending = append(d.pending, store.Pending{StreamSeq: seq, ConsumerSeq: p.Sequence, Time: p.Timestamp})
	return err
}

func (d *consumerDecoder) decodeRedelivered(key string) error {
	var count uint64
	seq, err := d.decodeEntry(key, &count)
	d.redelivered[seq] = count
	return err
}

// decodeEntry reserves memory for a pending or redelivered message, decodes its value, and returns its stream sequence.
func (d *consumerDecoder) decodeEntry(key string, value any) (seq uint64, err error) {
	d.numEntries++
	limited := int64(0)
	if d.numEntries > d.allowedEntries {
		limited = natsstore.PendingBytes
	}
	if err := d.budget.addUsage(natsstore.PendingBytes, limited); err != nil {
		return 0, err
	}
	seq, err = strconv.ParseUint(key, 10, 64)
	if err != nil {
		return 0, ErrMalformed
	}
	return seq, d.json.Decode(value)
}
