package natsstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/midge-nats/midge/jetstream/store"
)

// Operation codes of the entries in a consumer's Raft log, with the data that follows each code. The codes that are
// not listed concern pending pull requests.
const (
	deliverMessage   = 7  // uvarint consumer sequence, stream sequence, deliveries; varint time
	ackMessage       = 8  // uvarint consumer sequence, stream sequence
	setStartSequence = 10 // stream sequence, 8 bytes
)

// Advance brings the states in s.Consumers up to date by replaying the consumers' Raft logs on this server. This is
// needed after a crash, because nats-server's consumer state files lag behind the logs.
func (c *Cluster) Advance(s *Stream) {
	a := c.Streams[s.Ref]
	if a == nil {
		return
	}
	for i := range s.Consumers {
		x := &s.Consumers[i]
		listed, ok := a.Consumers[x.Name]
		if !ok || x.Err != nil {
			continue
		}
		x.Created = listed.Created
		if err := c.replayConsumerLog(x, listed.group); err != nil {
			s.Notes = append(s.Notes, fmt.Sprintf("consumer %q may deliver messages again, since its Raft log cannot be read to its end: %v", x.Name, err))
		}
	}
}

// replayConsumerLog updates the state of the consumer x by replaying the log of the named Raft group.
func (c *Cluster) replayConsumerLog(x *Consumer, group string) error {
	g, err := openGroupLog(c.groups, group, c.keys)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the consumer is not replicated
	}
	if err != nil {
		return err
	}
	var cfg struct {
		AckPolicy string `json:"ack_policy"`
	}
	if err := json.Unmarshal(x.Config, &cfg); err != nil {
		return nil //nolint:nilerr // the code that later uses the configuration reports the error
	}
	p := consumerReplay{ConsumerState: new(store.ConsumerState), noAck: cfg.AckPolicy == "none" || cfg.AckPolicy == "", ackAll: cfg.AckPolicy == "all"}
	if x.State != nil {
		p.ConsumerState = x.State
	}
	if saved, err := parseConsumerState(g.snapshot, reserveMemoryUpTo(maxIndexOrStateBytes)); err == nil && isOlderState(p.ConsumerState, saved) {
		p.ConsumerState, p.changed = saved, true
	}
	err = g.eachEntry(func(entry []byte) error { p.apply(entry); return nil })
	if p.changed {
		x.State, x.StateErr = p.ConsumerState, nil
	}
	x.Term, x.Index = g.term, g.index
	return err
}

// isOlderState reports whether the consumer state s is older than the state o.
func isOlderState(s, o *store.ConsumerState) bool {
	if s.Delivered.Consumer != o.Delivered.Consumer {
		return s.Delivered.Consumer < o.Delivered.Consumer
	}
	return s.AckFloor.Consumer < o.AckFloor.Consumer || s.NumPending() > o.NumPending()
}

// consumerReplay is a consumer's state while its log is replayed.
type consumerReplay struct {
	*store.ConsumerState
	noAck, ackAll bool // the consumer's ack policy is "none" or "all", respectively
	changed       bool // the snapshot or log has changed the state
}

// apply applies an entry of the consumer's Raft log, unless the state already includes it.
func (p *consumerReplay) apply(entry []byte) {
	v := store.Varints{Rest: entry[1:]}
	switch entry[0] {
	case setStartSequence:
		if len(v.Rest) < 8 || p.Delivered != (store.SeqPair{}) {
			return
		}
		before := store.SeqPair{Stream: max(binary.LittleEndian.Uint64(v.Rest), 1) - 1}
		p.Delivered = before
		p.AckFloor = before
		p.changed = true
	case deliverMessage:
		d := store.Delivery{ConsumerSeq: v.Uint(), StreamSeq: v.Uint(), Count: v.Uint(), Time: v.Int()}
		if !v.Bad && d.ConsumerSeq > p.Delivered.Consumer {
			p.Deliver(d, p.noAck)
			p.changed = true
		}
	case ackMessage:
		_, seq := v.Uint(), v.Uint()
		if !v.Bad && p.Ack(seq, p.ackAll) {
			p.changed = true
		}
	}
}
