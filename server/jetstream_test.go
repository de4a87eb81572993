package server_test

import (
	"errors"
	"testing"
	"time"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// period is the unit of the durations here. It is longer than the defaults that they replace, but not hours: a server
// has work to do in each second of fake time.
const period = 5 * time.Minute

// forEachStorageWithFakeClock runs a test against a JetStream server inside a testing/synctest bubble, once with memory
// storage and once with file storage. The bubble has a fake clock, so waits take little time and measured durations are
// exact.
func forEachStorageWithFakeClock(t *testing.T, check func(t *testing.T, nc *nats.Conn, js storageClient)) {
	t.Helper()
	for _, storage := range []jetstream.StorageType{jetstream.MemoryStorage, jetstream.FileStorage} {
		t.Run(storage.String(), func(t *testing.T) { runWithFakeClock(t, storage, check) })
	}
}

// storageClient is a JetStream client, together with the storage type of the streams that the test creates.
type storageClient struct {
	jetstream.JetStream
	storage jetstream.StorageType
}

func runWithFakeClock(t *testing.T, storage jetstream.StorageType, check func(t *testing.T, nc *nats.Conn, js storageClient)) {
	test.Synctest(t, func(t *testing.T) {
		s, err := server.NewServer(&server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
		defer s.Shutdown()
		nc, err := nats.Connect("", nats.InProcessServer(s))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		check(t, nc, storageClient{js, storage})
	})
}

// newStream creates the stream S on the subjects s.>. If change is not nil, it is called first to modify the
// configuration.
func newStream(t *testing.T, js storageClient, change func(*jetstream.StreamConfig)) jetstream.Stream {
	t.Helper()
	c := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Storage: js.storage}
	if change != nil {
		change(&c)
	}
	s, err := js.CreateStream(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func publish(t *testing.T, js jetstream.JetStream, subj string, opts ...jetstream.PublishOpt) *jetstream.PubAck {
	t.Helper()
	a, err := js.Publish(t.Context(), subj, []byte("x"), opts...)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func createConsumer(t *testing.T, s jetstream.Stream, c jetstream.ConsumerConfig) jetstream.Consumer {
	t.Helper()
	cons, err := s.CreateConsumer(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return cons
}

// countMessages returns the number of messages in the stream.
func countMessages(t *testing.T, s jetstream.Stream) uint64 {
	t.Helper()
	i, err := s.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return i.State.Msgs
}

// checkElapsed fails the test unless got is between want and want plus one second. The extra second allows for the
// server's rounding.
func checkElapsed(t *testing.T, what string, got, want time.Duration) {
	t.Helper()
	if got < want || got > want+time.Second {
		t.Errorf("%s came after %v, want %v", what, got, want)
	}
}

// Messages that are not acknowledged are delivered again after the ack wait, up to
// max_deliver times. [J-45]
func TestRedeliveryAfterAckWait(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		c := createConsumer(t, s, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy, AckWait: 3 * period, MaxDeliver: 3})
		publish(t, js, "s.1")
		start := time.Now()
		for n := range 3 {
			m, err := c.Next(jetstream.FetchMaxWait(4 * period))
			if err != nil {
				t.Fatal(err)
			}
			checkElapsed(t, "a delivery", time.Since(start), time.Duration(n)*3*period)
			if meta, err := m.Metadata(); err != nil || meta.NumDelivered != uint64(n+1) {
				t.Errorf("delivery %d: %+v, %v", n+1, meta, err)
			}
		}
		if m, err := c.Next(jetstream.FetchMaxWait(24 * period)); err == nil {
			t.Errorf("delivered a fourth time: %v", m.Headers())
		}
	})
}

// Each in-progress acknowledgement restarts the ack wait, and so postpones the message's redelivery. [J-43]
func TestInProgressPostponesRedelivery(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		c := createConsumer(t, s, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy, AckWait: period})
		publish(t, js, "s.1")
		m, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		for range 5 {
			<-time.After(period * 5 / 6)
			if err := m.InProgress(); err != nil {
				t.Fatal(err)
			}
		}
		start := time.Now()
		if _, err := c.Next(jetstream.FetchMaxWait(2 * period)); err != nil {
			t.Fatal(err)
		}
		checkElapsed(t, "the redelivery", time.Since(start), period)
	})
}

// The delays between redeliveries follow the consumer's backoff list. The last delay in the list applies to all further
// redeliveries. [J-45]
func TestRedeliveryFollowsBackoff(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		waits := []time.Duration{period / 5, period / 2, period}
		c := createConsumer(t, s, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy, BackOff: waits, MaxDeliver: 6})
		publish(t, js, "s.1")
		last := time.Now()
		for n := range 6 {
			if _, err := c.Next(jetstream.FetchMaxWait(2 * period)); err != nil {
				t.Fatal(err)
			}
			if n > 0 {
				checkElapsed(t, "a delivery", time.Since(last), waits[min(n-1, 2)])
			}
			last = time.Now()
		}
	})
}

// After a nak with a delay, the message is redelivered when that delay has passed. [J-43]
func TestRedeliveryAfterNakDelay(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		c := createConsumer(t, s, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute})
		publish(t, js, "s.1")
		m, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		if err := m.NakWithDelay(5 * period); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if _, err := c.Next(jetstream.FetchMaxWait(6 * period)); err != nil {
			t.Fatal(err)
		}
		checkElapsed(t, "the message", time.Since(start), 5*period)
	})
}

// A message expires after max_age, or earlier if it has a shorter TTL. A message with the TTL "never" does not expire.
// When a subject's last message expires, the stream stores a delete marker for the subject. [J-26] [J-97] [J-98]
func TestMessagesExpireByMaxAgeAndTTL(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, func(c *jetstream.StreamConfig) {
			c.MaxAge = 24 * period
			c.AllowMsgTTL = true
			c.SubjectDeleteMarkerTTL = period
		})
		publish(t, js, "s.age")
		publish(t, js, "s.ttl", jetstream.WithMsgTTL(2*period))
		if _, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "s.ever", Header: nats.Header{"Nats-TTL": {"never"}}}); err != nil {
			t.Fatal(err)
		}
		<-time.After(2*period - 2*time.Second)
		if n := countMessages(t, s); n != 3 {
			t.Errorf("%d messages before anything is due, want 3", n)
		}
		<-time.After(3 * time.Second)
		m, err := s.GetLastMsgForSubject(t.Context(), "s.ttl")
		if err != nil || m.Header.Get("Nats-Marker-Reason") != "MaxAge" {
			t.Errorf("in place of the message that has ended: %+v, %v", m, err)
		}
		<-time.After(period)
		if n := countMessages(t, s); n != 2 {
			t.Errorf("%d messages after the marker has ended, want 2", n)
		}
		<-time.After(22 * period)
		if n := countMessages(t, s); n != 1 {
			t.Errorf("%d messages after max_age, want the one that stays", n)
		}
	})
}

// A message with a repeated ID is detected as a duplicate within the duplicate window, and is stored as a new message
// after the window has passed. [J-23]
func TestDuplicateWindowExpires(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		newStream(t, js, func(c *jetstream.StreamConfig) { c.Duplicates = period })
		publish(t, js, "s.1", jetstream.WithMsgID("x"))
		<-time.After(period - time.Second)
		if a := publish(t, js, "s.1", jetstream.WithMsgID("x")); !a.Duplicate || a.Sequence != 1 {
			t.Errorf("within the window: %+v", a)
		}
		<-time.After(2 * time.Second)
		if a := publish(t, js, "s.1", jetstream.WithMsgID("x")); a.Duplicate || a.Sequence != 2 {
			t.Errorf("after the window: %+v", a)
		}
	})
}

// An unused consumer is deleted after its inactive threshold. A consumer with a waiting pull request counts as active.
// [J-47]
func TestInactiveConsumerIsDeleted(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		c := createConsumer(t, s, jetstream.ConsumerConfig{Name: "C", AckPolicy: jetstream.AckExplicitPolicy, InactiveThreshold: 2 * period})
		if _, err := c.Next(jetstream.FetchMaxWait(10 * period)); !errors.Is(err, nats.ErrTimeout) {
			t.Errorf("a pull that waits beyond the threshold: %v", err)
		}
		<-time.After(2*period - time.Second)
		if _, err := s.Consumer(t.Context(), "C"); err != nil {
			t.Fatalf("before the threshold: %v", err)
		}
		<-time.After(3 * time.Second)
		if _, err := s.Consumer(t.Context(), "C"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
			t.Errorf("after the threshold: %v", err)
		}
	})
}

// A paused consumer resumes automatically when its pause deadline is reached. [J-104]
func TestPausedConsumerResumesAtDeadline(t *testing.T) {
	forEachStorageWithFakeClock(t, func(t *testing.T, _ *nats.Conn, js storageClient) {
		s := newStream(t, js, nil)
		c := createConsumer(t, s, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy})
		publish(t, js, "s.1")
		start := time.Now()
		if _, err := s.PauseConsumer(t.Context(), "C", start.Add(7*period)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Next(jetstream.FetchMaxWait(10 * period)); err != nil {
			t.Fatal(err)
		}
		checkElapsed(t, "the first message", time.Since(start), 7*period)
	})
}
