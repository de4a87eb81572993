package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"
)

// Check stops the clients, and compares what the cluster has with what it has acknowledged. The cluster must be
// healthy.
func (l *Load) Check() {
	l.t.Helper()
	l.stop()
	l.running.Wait()
	numWithID, numKeys := int(l.workers[idPublisher].numDone.Load()), int(l.workers[bucketWriter].numDone.Load())
	l.checkWithIDs(numWithID)
	l.checkWithoutIDs()
	l.checkBucket(numKeys)
	l.checkConsumer(numWithID)
	numStreams := int(l.workers[administrator].numDone.Load()) / adminSteps
	for n := range numStreams {
		l.checkAdministeredStream(n)
	}
	l.t.Logf("load %s: %d publishes with an id, %d of %d without, %d keys, %d streams",
		l.name, numWithID, len(l.ackedWithoutID), l.numSentWithoutID.Load(), numKeys, numStreams)
}

// readNumbers returns the number in each message of a stream. The message with sequence 1 has index 0, and a message
// that was removed is -1.
func (l *Load) readNumbers(name string) (numbers []int) {
	l.t.Helper()
	var stream jetstream.Stream
	l.retry("the info of "+name, func(ctx context.Context) (err error) {
		stream, err = l.js.Stream(ctx, name)
		return err
	})
	last := stream.CachedInfo().State.LastSeq
	l.retry("the messages of "+name, func(ctx context.Context) error {
		next := uint64(len(numbers)) + 1
		c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
			DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: next, AckPolicy: jetstream.AckNonePolicy,
		})
		if err != nil || next > last {
			return err
		}
		batch, err := c.Fetch(int(last-next+1), jetstream.FetchMaxWait(loadRequestTimeout))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			about, err := m.Metadata()
			if err != nil {
				return err
			}
			for uint64(len(numbers))+1 < about.Sequence.Stream {
				numbers = append(numbers, -1)
			}
			n, err := strconv.Atoi(string(m.Data()))
			if err != nil {
				l.t.Errorf("%s has the message %q", name, m.Data())
			}
			numbers = append(numbers, n)
		}
		if uint64(len(numbers)) < last {
			return fmt.Errorf("%d of %d have arrived", len(numbers), last)
		}
		return nil
	})
	return numbers
}

// checkWithIDs checks that each message is stored once and in order. The last one may not have been acknowledged.
func (l *Load) checkWithIDs(numAcked int) {
	l.t.Helper()
	stored := l.readNumbers(l.name + "IDS")
	if len(stored) < numAcked {
		l.t.Errorf("load %s: %d messages with an id are stored, %d were acknowledged", l.name, len(stored), numAcked)
	}
	for i, n := range stored {
		if n != i {
			l.t.Errorf("load %s: sequence %d has the message with id %d, want %d", l.name, i+1, n, i)
			return
		}
	}
}

func (l *Load) checkWithoutIDs() {
	l.t.Helper()
	stored := l.readNumbers(l.name + "PLAIN")
	for seq, n := range l.ackedWithoutID {
		if seq > uint64(len(stored)) || stored[seq-1] != n {
			l.t.Errorf("load %s: message %d was acknowledged with sequence %d, and is lost", l.name, n, seq)
		}
	}
	seen := make(map[int]int)
	for i, n := range stored {
		if first, ok := seen[n]; ok {
			l.t.Errorf("load %s: message %d was sent once, and is stored with sequences %d and %d", l.name, n, first, i+1)
		}
		seen[n] = i + 1
	}
}

func (l *Load) checkBucket(numKeys int) {
	l.t.Helper()
	values := l.readNumbers("KV_" + l.name)
	slices.Sort(values)
	for n := range numKeys {
		if _, found := slices.BinarySearch(values, n); !found {
			l.t.Errorf("load %s: the value of key %d is lost", l.name, n)
		}
	}
}

// checkConsumer lets the consumer finish, and checks that it has skipped no message.
func (l *Load) checkConsumer(numAcked int) {
	l.t.Helper()
	l.retry("the consumer finishes", func(ctx context.Context) error {
		c, err := l.js.Consumer(ctx, l.name+"IDS", "C")
		if err != nil {
			return err
		}
		if info := c.CachedInfo(); info.NumPending > 0 || info.NumAckPending > 0 {
			return errors.Join(fmt.Errorf("%d are pending, %d unacknowledged", info.NumPending, info.NumAckPending), l.consume(ctx, c))
		}
		return nil
	})
	for seq := range uint64(numAcked) {
		if !l.consumed[seq+1] {
			l.t.Errorf("load %s: the consumer never got sequence %d", l.name, seq+1)
		}
	}
}

// checkAdministeredStream checks that a deleted stream is gone, and that a kept one has its message and its consumer.
func (l *Load) checkAdministeredStream(n int) {
	l.t.Helper()
	name := fmt.Sprint(l.name, "T", n)
	l.retry("the info of "+name, func(ctx context.Context) error {
		stream, err := l.js.Stream(ctx, name)
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		if err != nil {
			if isKept(n) {
				l.t.Errorf("stream %s is lost", name)
			}
			return nil
		}
		switch info := stream.CachedInfo(); {
		case isKept(n):
			if info.State.Msgs != 1 || info.State.Consumers != 1 {
				l.t.Errorf("stream %s has %d messages and %d consumers, want one of each", name, info.State.Msgs, info.State.Consumers)
			}
		default:
			l.t.Errorf("stream %s was deleted, and exists: created at %v, with %d messages; the delete found it: %v",
				name, info.Created, info.State.Msgs, !l.notFound[name])
		}
		return nil
	})
}
