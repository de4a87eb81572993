package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Settings of the stream that most workloads use.
const (
	streamName     = "PERF"
	streamPrefix   = "perf.js."
	streamSubjects = 1000 // number of subjects that publishToStream spreads messages over
)

// connect returns a nats.go connection that does not move to another server.
func (e *benchEnv) connect(url string, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect(url, append(options, nats.NoReconnect(), nats.Timeout(stallTimeout))...)
	if err == nil {
		e.closers, e.libraryConns = append(e.closers, nc.Close), append(e.libraryConns, nc)
	}
	return nc, err
}

// countLibraryMessages returns how many messages the round has sent through nats.go.
func (e *benchEnv) countLibraryMessages() (n uint64) {
	for _, nc := range e.libraryConns {
		n += nc.Stats().OutMsgs
	}
	return n
}

// jetStream returns a JetStream client on the server that publishers use.
func (e *benchEnv) jetStream() (jetstream.JetStream, error) {
	nc, err := e.connect("nats://" + e.entryServer.addr)
	if err != nil {
		return nil, err
	}
	return jetstream.New(nc, jetstream.WithDefaultTimeout(stallTimeout))
}

// awaitMetaLeader waits until the cluster can place a replica on each server.
func (e *benchEnv) awaitMetaLeader() error {
	const name = "READY"
	timeout := 300 * time.Millisecond // the request may go unanswered while there is no leader
	js, err := e.jetStream()
	if err != nil {
		return err
	}
	if err := retry(e.ctx, 50*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(e.ctx, timeout)
		defer cancel()
		timeout = min(timeout*9/8, time.Second) // for slow machines
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Replicas: len(e.servers)})
		return err
	}); err != nil {
		return err
	}
	return js.DeleteStream(e.ctx, name)
}

// createStream creates a stream with a replica on each server, and waits until all are current.
func (e *benchEnv) createStream(js jetstream.JetStream, config jetstream.StreamConfig) (jetstream.Stream, error) {
	config.Replicas = len(e.servers)
	s, err := js.CreateStream(e.ctx, config)
	if err != nil || config.Replicas == 1 {
		return s, err
	}
	return s, retry(e.ctx, 5*time.Millisecond, func() error { return e.checkReplicas(s) })
}

// nameStream returns the name of one of many streams, which is also its subject.
func nameStream(i int) string { return fmt.Sprint("S", i) }

// createStreams creates n streams, named by nameStream.
func (e *benchEnv) createStreams(n int) ([]jetstream.Stream, error) {
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	streams := make([]jetstream.Stream, n)
	return streams, repeat(n, func(i int) (err error) {
		streams[i], err = e.createStream(js, jetstream.StreamConfig{Name: nameStream(i)})
		return err
	})
}

// checkReplicas returns an error unless a stream has a leader, and a current replica on each server.
func (e *benchEnv) checkReplicas(s jetstream.Stream) error {
	ctx, cancel := context.WithTimeout(e.ctx, 5*time.Second) // the request may go unanswered while there is no leader
	defer cancel()
	info, err := s.Info(ctx)
	if err != nil {
		return err
	}
	if info.Cluster == nil || info.Cluster.Leader == "" || len(info.Cluster.Replicas) != len(e.servers)-1 {
		return errors.New("the stream lacks a leader or a replica")
	}
	for _, replica := range info.Cluster.Replicas {
		if !replica.Current {
			return fmt.Errorf("the replica on %s is not current", replica.Name)
		}
	}
	return nil
}

// createFilledStream creates the default benchmark stream and fills it with n small messages.
func (e *benchEnv) createFilledStream(storage jetstream.StorageType, n int) (jetstream.Stream, error) {
	js, err := e.jetStream()
	if err != nil {
		return nil, err
	}
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{streamPrefix + ">"}, Storage: storage})
	if err != nil {
		return nil, err
	}
	c, err := e.dialPublisher()
	if err != nil {
		return nil, err
	}
	return s, c.publishToStream(n, 1024, len(payload), nil)
}

// ackInbox is where a raw publisher gets its acknowledgements.
const ackInbox = "_INBOX.js"

// dialPublisher returns a connection for publishToStream.
func (e *benchEnv) dialPublisher() (*conn, error) { return e.dial(e.entryServer, ackInbox) }

// publishToStream publishes n messages to the stream, with a limited number of acknowledgements outstanding. Unless
// latencies is nil, it stores there how long each acknowledgement took.
func (c *conn) publishToStream(n, outstanding, size int, latencies []time.Duration) error {
	data := bytes.Repeat([]byte("x"), size)
	return c.publishWithAcks(n, outstanding, latencies, func(i int) {
		fmt.Fprintf(&c.queued, "PUB "+streamPrefix+"%d "+ackInbox+" %d\r\n%s\r\n", i%streamSubjects, size, data)
	})
}

// publishWithAcks is like publishToStream for any one stream. The function queue writes message i to c.queued.
func (c *conn) publishWithAcks(n, outstanding int, latencies []time.Duration, queue func(i int)) error {
	sent := 0
	began, now := time.Now(), time.Duration(0)
	for acked := range n {
		for ; sent < min(n, acked+outstanding); sent++ {
			queue(sent)
			if latencies != nil {
				latencies[sent] = -now
			}
		}
		if err := c.readAck(); err != nil {
			return fmt.Errorf("after %d of %d acknowledgements: %w", acked, n, err)
		}
		if latencies != nil {
			now = time.Since(began)
			latencies[acked] += now
		}
	}
	return nil
}

func (c *conn) readAck() error {
	m, err := c.next()
	if err == nil && !isPubAck(&nats.Msg{Data: m.data}) {
		return fmt.Errorf("a publish was refused: %q", m.data)
	}
	return err
}

// publishAsync publishes n small messages with the client library, 256 at a time.
func (e *benchEnv) publishAsync(js jetstream.JetStream, n int, subject func(i int) string) error {
	futures := make([]jetstream.PubAckFuture, 0, 256)
	for i := range n {
		future, err := js.PublishAsync(subject(i), payload)
		if err != nil {
			return err
		}
		futures = append(futures, future)
		if len(futures) < cap(futures) && i < n-1 {
			continue
		}
		timeout := time.After(stallTimeout)
		for _, future := range futures {
			select {
			case <-future.Ok():
			case err := <-future.Err():
				return err
			case <-timeout:
				return errors.New("a publish was not acknowledged")
			case <-e.ctx.Done():
				return e.ctx.Err()
			}
		}
		futures = futures[:0]
	}
	return nil
}
