package backup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// MaxSeq is the highest sequence that an archive may contain. It is above api.MaxSeq, because a stream can begin at
// api.MaxSeq and grow from there. It is below the maximum uint64, so that the restored stream has sequences left for
// new messages.
const MaxSeq uint64 = api.MaxSeq + 1<<61

// maxDeclaredMessages caps the message count that an archive declares, so that multiplying the count by a size cannot
// overflow. No disk can store that many messages.
const maxDeclaredMessages = 1 << 48

// ConfigDecoder decodes the configuration of the named consumer from the JSON form in which nats-server stores it.
type ConfigDecoder func(text []byte, name string) (*api.ConsumerConfig, error)

// Visitor receives the contents of an archive. An error from any of its functions ends the reading.
type Visitor struct {
	// OnTarFormat announces that the archive is in the tar format, which nats-server used before 2.15. It is called
	// before the other functions. Only the tar format can contain deleted messages.
	OnTarFormat func()
	// Message is called for each message, in order. The record is valid only during the call.
	Message func(*store.Record) error
	// CountStored returns how many messages the restored stream has so far.
	CountStored func() uint64
	// CheckMessageCount is called with the number of messages that the archive declares. It returns an error if that
	// many messages cannot fit into the storage limits.
	CheckMessageCount func(messages uint64) error
	// Deleted is called for each message that the archive marks as deleted. It must remove that message from the
	// restored stream.
	Deleted func(seq uint64) error
	// ApplyIndex is called after all messages, if the archive has an index of the messages that were not deleted. It
	// must remove each restored message for which the callback, named live, returns false.
	ApplyIndex func(live func(seq uint64, time int64) bool) error
	// Consumer is called for each consumer, possibly before the messages. It must return an error for a consumer that
	// exceeds the consumer limits.
	Consumer func(*Consumer) error
	// Config decodes the configuration of each consumer.
	Config ConfigDecoder
	// MaxPayload is the server's max_payload, in bytes, which limits the size of a consumer's configuration.
	MaxPayload int64
	// Warn is called with a description of each part of the archive that is damaged or was skipped.
	Warn func(text string)
}

// Read reads a whole archive in any supported format, passes its contents to v, and returns the last sequence of the
// archived stream. The memory for reading and for the decoded consumers is reserved from the given MemoryReservation.
func Read(from io.Reader, share *MemoryReservation, v *Visitor) (last uint64, err error) {
	rd := &archiveReader{Visitor: v, budget: newLimitedDecompressor(from, share, v.CountStored)}
	if err := share.Resize(decompressorBytes); err != nil {
		return 0, err
	}
	r := bufio.NewReader(rd.budget)
	magic, err := r.Peek(len(archiveMagic))
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return 0, err
	case string(magic) == archiveMagic:
		err = rd.readEntries(r)
	default:
		err = rd.readTar(r)
	}
	if err != nil {
		return 0, err
	}
	// Keep reading until the client's final chunk, because the result of the restore goes to that chunk's reply
	// subject.
	_, err = io.Copy(io.Discard, r)
	return rd.lastSeq, err
}

// archiveReader holds the state of one call of Read.
type archiveReader struct {
	*Visitor
	budget  *limitedDecompressor
	lastSeq uint64
}

// visitMessage records a message in the budget, and passes the message to the visitor.
func (rd *archiveReader) visitMessage(m *store.Record) error {
	rd.budget.excludeMessageFromLimit(m)
	return rd.Message(m)
}

// readEntries reads an archive that begins with archiveMagic, as opposed to a tar archive.
func (rd *archiveReader) readEntries(r *bufio.Reader) error {
	if _, err := r.Discard(len(archiveMagic)); err != nil {
		return err
	}
	// The variable "first" is true if the archive has the legacy format of midge's first releases. That format has no
	// end marker.
	first := false
	for {
		rd.budget.Release()
		e, err := readEntry(r, rd.budget.ReserveBuffer)
		if errors.Is(err, io.EOF) {
			if first {
				return nil
			}
			return errCutShort
		}
		if err != nil {
			return err
		}
		name, consumer := strings.CutPrefix(e.name, consumerEntryPrefix)
		switch {
		case e.seq > 0:
			rd.lastSeq = max(rd.lastSeq, e.seq)
			err = rd.visitMessage(&store.Record{Seq: e.seq, Time: e.time, Subject: []byte(e.name), Header: e.header, Payload: e.payload})
		// The archived stream configuration is ignored in favor of the one in the restore request.
		case e.name == legacyStreamEntry:
			first = true
		case e.name == stateEntryName || (e.name == legacyStateEntry && first):
			err = rd.readState(e.payload)
		case consumer && first:
			err = rd.readLegacyConsumer(name, r, e.unreadBytes)
		case consumer:
			err = rd.readConsumer(name, r, e.unreadBytes)
		case e.name == "" && len(e.payload) == 0 && !first:
			return nil
		default:
			err = fmt.Errorf("%w: unknown entry %.255q", ErrMalformed, e.name)
		}
		if err != nil {
			return err
		}
	}
}

// readState reads the stream's last sequence and message count.
func (rd *archiveReader) readState(text []byte) error {
	var st struct {
		LastSeq  uint64 `json:"last_seq"`
		Messages uint64 `json:"messages"`
	}
	if err := json.Unmarshal(text, &st); err != nil || st.LastSeq > MaxSeq {
		return ErrMalformed
	}
	rd.lastSeq = max(rd.lastSeq, st.LastSeq)
	rd.budget.declaredMsgs = min(st.Messages, maxDeclaredMessages)
	return rd.CheckMessageCount(rd.budget.declaredMsgs)
}

// readConsumer reads the payload of a consumer's entry, which has the given size, and passes the consumer to the
// visitor.
func (rd *archiveReader) readConsumer(name string, r io.Reader, size int64) error {
	c, config, err := decodeConsumer(r, size, maxConfigBytes(rd.MaxPayload), rd.budget)
	if err == nil {
		c.Name = name
		c.Config, err = rd.decodeConfig(config, name)
	}
	if err != nil {
		return fmt.Errorf("consumer %.255q: %w", name, err)
	}
	return rd.visitConsumer(c, config)
}

// maxConfigBytes returns the size of the largest consumer configuration that a request can create. JSON has six bytes
// for a character such as ">", and the server adds defaults.
func maxConfigBytes(maxPayload int64) int64 {
	if maxPayload <= 0 {
		maxPayload = math.MaxInt32
	}
	return 6*maxPayload + 1<<20
}

// readLegacyConsumer is like readConsumer, for the format that the first releases of midge wrote.
func (rd *archiveReader) readLegacyConsumer(name string, r io.Reader, size int64) error {
	// Reserve the memory of the state before decoding. Its smallest entry has 4 bytes, and a message takes at most 64
	// bytes.
	const minEntryBytes, maxMessageBytes = 4, 64
	entries := min(size, PoolBytes) / minEntryBytes
	if err := rd.budget.reserveStateMemory(entries*natsstore.PendingBytes, maxMessageBytes/minEntryBytes*natsstore.PendingBytes); err != nil {
		return err
	}
	text, err := readN(r, int(size), rd.budget.ReserveBuffer)
	if err != nil {
		return err
	}
	c, err := decodeLegacyConsumer(text)
	if err != nil {
		return fmt.Errorf("consumer %.255q: %w", name, err)
	}
	return rd.visitConsumer(c, text) // the whole entry counts as its configuration
}

// visitConsumer passes a consumer to the visitor and accounts for its memory. config is the consumer's configuration as
// JSON.
func (rd *archiveReader) visitConsumer(c *Consumer, config []byte) error {
	if err := rd.Consumer(c); err != nil {
		return err
	}
	return rd.budget.reserveDecodedConsumer(config, c.State)
}

// decodeConfig decodes the configuration of a consumer.
func (rd *archiveReader) decodeConfig(text []byte, name string) (*api.ConsumerConfig, error) {
	if err := rd.budget.ReserveBuffer(estimateConfigMemory(text)); err != nil {
		return nil, err
	}
	return rd.Config(text, name)
}

// readTar reads an archive that nats-server made before 2.15.
func (rd *archiveReader) readTar(r io.Reader) error {
	rd.OnTarFormat()
	notes, err := natsstore.ReadTar(r, &natsstore.BackupVisitor{
		Visitor: natsstore.Visitor{
			Message: rd.visitMessage,
			Dead:    rd.budget.excludeMessageFromLimit,
			Deleted: rd.Deleted,
			Block:   func(_ int, last uint64, _ int64) error { rd.lastSeq = max(rd.lastSeq, last); return nil },
		},
		Index:  rd.ApplyIndex,
		Memory: rd.budget,
		Consumer: func(c *natsstore.Consumer) error {
			cfg, err := rd.decodeConfig(c.Config, c.Name)
			if err != nil {
				return fmt.Errorf("consumer %.255q: %w", c.Name, err)
			}
			return rd.visitConsumer(&Consumer{Name: c.Name, Created: c.Created, Config: cfg, State: c.State}, c.Config)
		},
	})
	for _, n := range notes {
		rd.Warn(n)
	}
	if rd.lastSeq > MaxSeq {
		return ErrMalformed
	}
	return err
}
