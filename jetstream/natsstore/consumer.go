package natsstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

var (
	errMalformedState = errors.New("consumer state is malformed")
	errEmptyState     = errors.New("consumer state is empty: the server ended while it wrote it")
)

// PendingBytes is the approximate memory that a consumer's state needs for one pending or redelivered message.
const PendingBytes = 48

// parseConsumerState parses o.dat, the file with a consumer's state. It consists of a magic byte, a version byte, and:
//
//	uvarint ack floor (consumer, stream), delivered (consumer, stream), pending
//	[varint base time T, seconds];
//	each: uvarint stream sequence-floor, [consumer sequence-floor]; varint T-time, seconds
//	uvarint redelivered; each: uvarint stream sequence-floor, redeliveries
//
// In version 1, written before nats-server 2.2, the delivered sequences are relative to the ack floor, and pending
// messages have no consumer sequence.
func parseConsumerState(b []byte, reserve reserveMemoryFunc) (*store.ConsumerState, error) {
	if len(b) < 2 || b[0] != commonMagic || b[1] < 1 || b[1] > 2 {
		return nil, errMalformedState
	}
	old := b[1] == 1
	v := store.Varints{Rest: b[2:]}
	floor := store.SeqPair{Consumer: v.Uint(), Stream: v.Uint()}
	delivered := store.SeqPair{Consumer: v.Uint(), Stream: v.Uint()}
	if old {
		delivered.Consumer += max(floor.Consumer, 1) - 1
		delivered.Stream += max(floor.Stream, 1) - 1
	}
	pending := v.Count(2)
	if err := reserve(pending * PendingBytes); err != nil {
		return nil, err
	}
	list := make([]store.Pending, 0, pending)
	if cap(list) > 0 {
		base := v.Int()
		for range cap(list) {
			p := store.Pending{StreamSeq: floor.Stream + v.Uint()}
			if old {
				p.Time = (base + v.Int()) * int64(time.Second)
			} else {
				p.ConsumerSeq = floor.Consumer + v.Uint()
				p.Time = (base - v.Int()) * int64(time.Second)
			}
			list = append(list, p)
		}
	}
	redelivered := make(map[uint64]uint64)
	again := v.Count(2)
	if err := reserve(again * PendingBytes); err != nil {
		return nil, err
	}
	for range again {
		// The file stores the sequence minus the ack floor, unsigned. For a sequence below the floor that subtraction
		// has wrapped around, and this addition undoes the wrap.
		seq := floor.Stream + v.Uint()
		redelivered[seq] = v.Uint()
	}
	if v.Bad {
		return nil, errMalformedState
	}
	return NewState(delivered, floor, list, redelivered), nil
}

// NewState builds a consumer state from the fields that nats-server stores. The counts in redelivered exclude a
// message's first delivery.
func NewState(delivered, floor store.SeqPair, pending []store.Pending, redelivered map[uint64]uint64) *store.ConsumerState {
	s := new(store.ConsumerState)
	slices.SortFunc(pending, func(a, b store.Pending) int {
		if a.StreamSeq < b.StreamSeq {
			return -1
		}
		return 1
	})
	for _, p := range pending {
		if p.StreamSeq > floor.Stream && p.StreamSeq <= delivered.Stream {
			s.Deliver(store.Delivery{ConsumerSeq: p.ConsumerSeq, StreamSeq: p.StreamSeq, Time: p.Time, Count: 1}, false)
		}
	}
	s.Delivered, s.AckFloor = delivered, floor
	for seq, n := range redelivered {
		if seq == 0 || seq > delivered.Stream {
			continue
		}
		if s.Redelivered == nil {
			s.Redelivered = make(map[uint64]uint64)
		}
		s.Redelivered[seq] = n + 1
	}
	return s
}

// checksumHex returns the checksum of data in the hexadecimal form in which nats-server writes it to meta.sum.
func checksumHex(name string, data []byte) string {
	h := newChecksum(name)
	_, _ = h.Write(data) // a hash never fails
	return fmt.Sprintf("%x", binary.LittleEndian.AppendUint64(nil, h.Sum64()))
}

// readConsumers reads the stream's consumers into s.Consumers. A consumer that cannot be read is included with its
// Err field set.
func (s *Stream) readConsumers() error {
	entries, err := fs.ReadDir(s.dir, consumersDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir() && !strings.HasPrefix(e.Name(), ".") {
			s.Consumers = append(s.Consumers, s.readConsumer(e.Name()))
		}
	}
	return nil
}

func (s *Stream) readConsumer(name string) Consumer {
	c := Consumer{Name: name}
	subdir := path.Join(consumersDir, name)
	var k *decrypter
	key, err := readFile(s.dir, path.Join(subdir, metaKeyFile), maxMetaBytes)
	if err == nil {
		k, c.Err = openKeyFile(key, s.keys, s.Account, s.Name+"."+name)
	} else if !errors.Is(err, fs.ErrNotExist) {
		c.Err = err
	}
	if c.Err != nil {
		return c
	}
	c.Config, c.Created, c.Err = readMeta(s.dir, subdir, k, s.Name+"/"+name)
	if c.Err != nil {
		return c
	}
	b, err := readFile(s.dir, path.Join(subdir, stateFile), maxIndexOrStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return c
	}
	if err == nil && len(b) == 0 {
		err = errEmptyState
	}
	if err == nil {
		b, err = k.decryptFile(b)
	}
	if err == nil {
		c.State, err = parseConsumerState(b, reserveMemoryUpTo(maxIndexOrStateBytes))
	}
	c.StateErr = err
	return c
}

// TrimState returns a copy of s without the pending messages below firstSeq, the stream's first sequence. The ack floor
// moves up to the last dropped message, if there is one. If that leaves nothing pending, the floor moves on to the last
// delivered message.
func TrimState(s *store.ConsumerState, firstSeq uint64) *store.ConsumerState {
	floor, dropped := s.AckFloor, false
	var rest []store.Pending
	s.EachPending(func(p store.Pending) bool {
		if p.StreamSeq < firstSeq {
			floor, dropped = store.SeqPair{Consumer: p.ConsumerSeq, Stream: p.StreamSeq}, true
		} else {
			rest = append(rest, p)
		}
		return true
	})
	if !dropped {
		c := s.Clone()
		return &c
	}
	if len(rest) == 0 {
		floor = s.Delivered
	}
	again := make(map[uint64]uint64, len(s.Redelivered))
	for seq, n := range s.Redelivered {
		if seq >= firstSeq {
			again[seq] = n - 1
		}
	}
	return NewState(s.Delivered, floor, rest, again)
}
