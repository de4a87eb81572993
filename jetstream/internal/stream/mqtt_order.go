package stream

// This file keeps the writes of an MQTT client in order when its server sends them again. A server does not wait for
// one write before it sends the next, so a write can be lost with a leader while its successor reaches the next leader.
// The stream then refuses the successor, and the server repeats both.
//
// It also refuses the late writes of a connection once a later connection with the same client ID has written.

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// The limits of the maps in writeOrder.
const (
	maxSeenBlocks   = 32 << 10
	maxClientEpochs = 64 << 10
)

// writeOrder is what a leader knows of the writes that it has processed. It is not replicated.
type writeOrder struct {
	// seen has a bit for each write. A server numbers its writes in sequence, so they are kept in blocks of 64.
	// Forgetting one only makes the writer repeat its writes.
	seen   recent.Map[uint64, uint64]
	epochs recent.Map[uint64, clientEpoch] // by the hash of the client ID; forgetting one lets late writes in until the client writes again
}

// clientEpoch is the highest epoch among the writes of a client ID.
type clientEpoch struct {
	epoch  uint64
	seenAt time.Duration // when it was first seen, since processStart
}

// processStart is the origin of clientEpoch.seenAt. The stream's clock would not do, because it can be set.
var processStart = time.Now()

// admit records a write, or returns why it is refused. previous and epoch are 0 if the write has none.
func (o *writeOrder) admit(number, previous, client, epoch uint64) *api.Error {
	latest, _ := o.epochs.Get(client)
	if epoch != 0 && epoch < latest.epoch {
		e := *api.ErrStreamWrongLastSequence
		e.Description = fmt.Sprintf(protocol.SupersededWriteFormat, latest.epoch, time.Since(processStart)-latest.seenAt)
		return &e
	}
	if block, _ := o.seen.Get(previous / 64); previous != 0 && block&(1<<(previous%64)) == 0 {
		return api.ErrStreamWrongLastSequenceConstant
	}
	block, _ := o.seen.Get(number / 64)
	o.seen.Set(number/64, block|1<<(number%64), maxSeenBlocks)
	if epoch > latest.epoch {
		latest = clientEpoch{epoch, time.Since(processStart)}
	}
	if epoch != 0 {
		o.epochs.Set(client, latest, maxClientEpochs) // also if unchanged, so that an active client is not forgotten
	}
	return nil
}

// isRefusalOfRepeatedWrite reports whether a refusal, which is nil for a duplicate, is a step in repeating a write to a
// stream of MQTT. No message is lost then.
func (s *Stream) isRefusalOfRepeatedWrite(why *api.Error) bool {
	return s.isForMQTT() && (why == nil || why == api.ErrStreamWrongLastSequenceConstant || why.ErrCode == api.ErrStreamWrongLastSequence.ErrCode)
}

// checkWriteOrder refuses a write to a stream of MQTT if this leader has not processed its predecessor, or has
// processed a write of a later connection. It also removes the header that numbers the write.
func (in *ingester) checkWriteOrder(p *incomingMessage) *publishRefusal {
	s := in.stream
	if !s.isForMQTT() {
		return nil
	}
	value := protocol.HeaderValue(p.header, protocol.WriteOrderHeader)
	if value == nil {
		return nil
	}
	removeWriteOrderHeader(p, len(value))
	number, rest := cutWriteNumber(value)
	previous, rest := cutWriteNumber(rest)
	domain, rest, _ := bytes.Cut(rest, []byte(" "))
	if string(domain) != cmp.Or(s.Env.Domain, "_") { // the writer repeats nothing for the streams of other domains
		return nil
	}
	client, rest := cutWriteNumber(rest)
	epoch, _ := cutWriteNumber(rest)
	if epoch >= 1<<protocol.EpochBits {
		epoch = 0
	}
	if err := in.writeOrder.admit(number, previous, client, epoch); err != nil {
		return &publishRefusal{err: err}
	}
	return nil
}

// removeWriteOrderHeader removes protocol.WriteOrderHeader, whose value has the given length. A server puts that header
// last. The inbox's copy of the block can then simply end earlier, which overwrites only the header's name. A requeued
// publish has no such copy: its sender may still read the block.
func removeWriteOrderHeader(p *incomingMessage, valueLen int) {
	const start, end = "\r\n" + protocol.WriteOrderHeader + ":", "\r\n\r\n"
	before, after, _ := bytes.Cut(p.header, []byte(start))
	if len(after) == valueLen+len(end) && p.item != nil && !p.item.requeued {
		p.header = append(before, end...)
	} else {
		p.header = protocol.AppendWithoutHeader(nil, p.header, protocol.WriteOrderHeader)
	}
}

// cutWriteNumber returns the number that text begins with, or 0 if there is none, and the fields after it.
func cutWriteNumber(text []byte) (number uint64, rest []byte) {
	end := 0
	for end < len(text) && text[end] != ' ' { // the fields are too short for bytes.Cut
		end++
	}
	return parseBase36(text[:end]), text[min(end+1, len(text)):]
}

// parseBase36 returns the number that strconv formats as text in base 36, or 0 if text is no such number.
func parseBase36(text []byte) (number uint64) {
	for i := range len(text) {
		var digit uint64
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			digit = uint64(c - '0')
		case 'a' <= c && c <= 'z':
			digit = uint64(c-'a') + 10
		default:
			return 0
		}
		if number > math.MaxUint64/36 || number*36 > math.MaxUint64-digit {
			return 0
		}
		number = number*36 + digit
	}
	return number
}
