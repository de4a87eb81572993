package harness

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// loadRequestTimeout is how long a client of a Load waits for a response before it goes on or tries again.
	loadRequestTimeout = time.Second
	// loadPatience is how long a Load waits for a cluster that is healthy.
	loadPatience = time.Minute
)

// Load is a set of JetStream clients that work through a cluster's faults and record what was acknowledged: publishers
// with and without message ids, a writer to a bucket, a consumer, and an administrator who creates and deletes streams.
type Load struct {
	t       testing.TB
	name    string // precedes the names of its streams
	js      jetstream.JetStream
	workers []*loadWorker
	running sync.WaitGroup
	stop    context.CancelFunc

	numSentWithoutID atomic.Int64

	// Each of these is owned by one worker until Check has stopped it.
	ackedWithoutID map[uint64]int // each message's number, by the sequence in its acknowledgement
	consumed       map[uint64]bool
	notFound       map[string]bool // the streams whose delete got "stream not found"
}

// loadWorker repeats one operation. The operation's number advances only when it succeeds.
type loadWorker struct {
	name    string
	numDone atomic.Int64
	lastErr atomic.Pointer[error]
}

// StartLoad creates streams with three replicas whose names begin with name, and starts the clients on nc.
func StartLoad(t testing.TB, nc *nats.Conn, name string) *Load {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	l := &Load{t: t, name: name, js: js, ackedWithoutID: make(map[uint64]int), consumed: make(map[uint64]bool), notFound: make(map[string]bool)}
	var bucket jetstream.KeyValue
	var consumer jetstream.Consumer
	l.retry("its streams are created", func(ctx context.Context) error {
		err := errors.Join(l.createStream(ctx, "IDS"), l.createStream(ctx, "PLAIN"))
		if err == nil {
			bucket, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, Replicas: 3})
		}
		if err == nil {
			consumer, err = js.CreateConsumer(ctx, name+"IDS", jetstream.ConsumerConfig{Durable: "C", AckWait: loadRequestTimeout})
		}
		return err
	})
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	t.Cleanup(func() {
		stop()
		l.running.Wait()
	})
	l.startWorker(ctx, "the publisher with ids", 20*time.Millisecond, func(ctx context.Context, n int) error {
		_, err := js.Publish(ctx, name+"IDS", []byte(strconv.Itoa(n)), jetstream.WithMsgID(strconv.Itoa(n)))
		return err
	})
	l.startWorker(ctx, "the publisher without ids", 20*time.Millisecond, l.publishWithoutID)
	l.startWorker(ctx, "the writer to the bucket", 40*time.Millisecond, func(ctx context.Context, n int) error {
		_, err := bucket.PutString(ctx, strconv.Itoa(n), strconv.Itoa(n))
		return err
	})
	l.startWorker(ctx, "the consumer", 20*time.Millisecond, func(ctx context.Context, _ int) error { return l.consume(ctx, consumer) })
	l.startWorker(ctx, "the administrator", 200*time.Millisecond, l.administer)
	return l
}

// The indexes of the workers whose counts Check needs.
const (
	idPublisher   = 0
	bucketWriter  = 2
	administrator = 4
)

func (l *Load) startWorker(ctx context.Context, name string, interval time.Duration, do func(ctx context.Context, n int) error) {
	w := &loadWorker{name: name}
	l.workers = append(l.workers, w)
	l.running.Go(func() {
		for pace := time.Tick(interval); ctx.Err() == nil; <-pace {
			if err := attempt(func(ctx context.Context) error { return do(ctx, int(w.numDone.Load())) }); err != nil {
				w.lastErr.Store(&err)
			} else {
				w.numDone.Add(1)
			}
		}
	})
}

func attempt(f func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), loadRequestTimeout)
	defer cancel()
	return f(ctx)
}

// retry repeats f until it succeeds.
func (l *Load) retry(what string, f func(ctx context.Context) error) {
	l.t.Helper()
	var err error
	defer func() {
		if err != nil {
			l.t.Log(err)
		}
	}()
	WaitUpTo(l.t, loadPatience, "load "+l.name+": "+what, func() bool {
		err = attempt(f)
		return err == nil
	})
}

func (l *Load) createStream(ctx context.Context, suffix string) error {
	_, err := l.js.CreateStream(ctx, jetstream.StreamConfig{Name: l.name + suffix, Replicas: 3, Duplicates: time.Hour})
	return err
}

// publishWithoutID sends each message only once, whether or not it is acknowledged.
func (l *Load) publishWithoutID(ctx context.Context, _ int) error {
	n := int(l.numSentWithoutID.Add(1))
	ack, err := l.js.Publish(ctx, l.name+"PLAIN", []byte(strconv.Itoa(n)), jetstream.WithRetryAttempts(0))
	if err != nil {
		return err
	}
	if earlier, ok := l.ackedWithoutID[ack.Sequence]; ok {
		l.t.Errorf("load %s: messages %d and %d were both acknowledged with sequence %d", l.name, earlier, n, ack.Sequence)
	}
	l.ackedWithoutID[ack.Sequence] = n
	return nil
}

// consume fetches the messages that are waiting, and acknowledges them.
func (l *Load) consume(ctx context.Context, c jetstream.Consumer) error {
	batch, err := c.Fetch(10, jetstream.FetchMaxWait(loadRequestTimeout/10))
	if err != nil {
		return err
	}
	err = jetstream.ErrNoMessages
	for m := range batch.Messages() {
		about, malformed := m.Metadata()
		if malformed != nil {
			return malformed
		}
		l.consumed[about.Sequence.Stream] = true
		err = m.DoubleAck(ctx)
	}
	return err
}

// adminSteps is the number of steps in the life of one of the administrator's streams.
const adminSteps = 4

// isKept reports whether the administrator keeps the stream with the given number, instead of deleting it.
func isKept(stream int) bool { return stream%8 == 0 }

// administer does the next step in the life of a stream. Names are not used again, because each step may be repeated.
func (l *Load) administer(ctx context.Context, n int) (err error) {
	suffix := fmt.Sprint("T", n/adminSteps)
	switch name := l.name + suffix; n % adminSteps {
	case 0:
		return l.createStream(ctx, suffix)
	case 1:
		_, err = l.js.Publish(ctx, name, nil, jetstream.WithMsgID("only"))
	case 2:
		_, err = l.js.CreateConsumer(ctx, name, jetstream.ConsumerConfig{Durable: "C"})
	default:
		if isKept(n / adminSteps) {
			return nil
		}
		err = l.js.DeleteStream(ctx, name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			l.notFound[name] = true // an earlier attempt should have deleted it
			return nil
		}
	}
	return err
}

// AwaitProgress waits until each client has completed several more operations.
func (l *Load) AwaitProgress() {
	l.t.Helper()
	goals := make([]int64, len(l.workers))
	for i, w := range l.workers {
		goals[i] = w.numDone.Load() + adminSteps + 1
	}
	for i, w := range l.workers {
		l.retry(w.name+" makes progress", func(context.Context) error {
			if w.numDone.Load() >= goals[i] {
				return nil
			}
			if err := w.lastErr.Load(); err != nil {
				return fmt.Errorf("its last error: %w", *err)
			}
			return errors.New("it has had no error")
		})
	}
}
