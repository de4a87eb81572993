package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/otel/exporter"
	"github.com/midge-nats/midge/trace"
)

const (
	// exportConsumer is the name of the durable consumer that reads trace messages from a stream, unless --queue
	// specifies another name.
	exportConsumer = "midge-trace-export"

	// exportAckWait and maxUnacked are the AckWait and MaxAckPending of the durable consumer. The command keeps
	// extending a message's ack wait until the collector has accepted the message's spans.
	exportAckWait = 30 * time.Second
	maxUnacked    = 1024
)

// traceSource receives trace messages, from subscriptions or from a stream, and passes them to an exporter.
type traceSource struct {
	// Immutable after construction.
	nc       *nats.Conn
	context  *natsContext // may be nil
	exporter *exporter.Exporter
	log      *stderrLogger

	// Set by subscribe or readStream.
	name  string      // the subjects or the stream, for log messages
	stop  func()      // stops receiving trace messages
	group group.Group // tracks the goroutine that extends ack waits

	mu      sync.Mutex // guards unacked
	unacked map[jetstream.Msg]bool
}

// String returns the subjects or the stream that s reads from, for use in log messages.
func (s *traceSource) String() string { return s.name }

// connectWithReconnect connects to a server, and reconnects whenever the connection is lost. It closes the channel when
// the connection ends for good, for example because the server no longer accepts the user.
func (f *exportFlags) connectWithReconnect(log *stderrLogger, closed chan<- struct{}) (*nats.Conn, error) {
	return f.connect.connect("midge trace export", f.timeout,
		reconnectForever,
		nats.ClosedHandler(func(*nats.Conn) { close(closed) }),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				log.Warnf("The connection to the server is lost: %v", err)
			}
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) { log.Noticef("Connected again, to server %q", nc.ConnectedServerName()) }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			log.Warnf("The server or its connection: %v", err)
		}),
	)
}

// subscribe subscribes to the given subjects and passes the trace messages to the exporter. If queue is not empty,
// the subscriptions join that queue group.
func (s *traceSource) subscribe(queue string, subjects []string) error {
	receive := func(m *nats.Msg) {
		s.exporter.Add(exporter.Message{Body: m.Data, Encoding: m.Header.Get(trace.ContentEncodingHeader)})
	}
	var list []*nats.Subscription
	s.stop = func() {
		for _, sub := range list {
			if err := sub.Unsubscribe(); err != nil && !errors.Is(err, nats.ErrConnectionClosed) {
				s.log.Warnf("Unsubscribe from %q: %v", sub.Subject, err)
			}
		}
	}
	for _, subject := range subjects {
		sub, err := s.nc.QueueSubscribe(subject, queue, receive) // a plain subscription if queue is empty
		if err != nil {
			return fmt.Errorf("subscribe to %q: %w", subject, err)
		}
		list = append(list, sub)
	}
	s.name = strings.Join(subjects, ", ")
	if err := s.nc.Flush(); err != nil {
		return fmt.Errorf("subscribe to %q: %w", s.name, err)
	}
	return nil
}

// readStream consumes trace messages from a stream. It acknowledges each message once the collector has accepted its
// spans. [O-42]
func (s *traceSource) readStream(ctx context.Context, stream, durable string, subjects []string) error {
	if durable == "" {
		durable = exportConsumer
	}
	js, err := s.jetStream()
	if err != nil {
		return err
	}
	consumer, err := js.CreateOrUpdateConsumer(ctx, stream, jetstream.ConsumerConfig{
		Durable: durable, Description: "midge trace export", AckPolicy: jetstream.AckExplicitPolicy,
		AckWait: exportAckWait, MaxAckPending: maxUnacked, FilterSubjects: subjects,
	})
	if err != nil {
		return remedy.With(fmt.Errorf("read stream %q: %w", stream, err), "--stream names a stream that keeps the subjects where trace messages go")
	}
	s.unacked = make(map[jetstream.Msg]bool)
	reading, err := consumer.Consume(s.exportAndAck, jetstream.PullMaxMessages(maxUnacked/4),
		jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) { s.log.Warnf("Stream %q: %v", stream, err) }))
	if err != nil {
		return fmt.Errorf("read stream %q: %w", stream, err)
	}
	s.name = fmt.Sprintf("stream %q", stream)
	alive, end := context.WithCancel(context.Background())
	s.stop = func() {
		reading.Stop()
		end()
		s.group.Wait()
	}
	s.group.Go("keep unsettled", func() { s.extendAckWaits(alive) })
	return nil
}

// jetStream returns a client for the JetStream API, in the domain or under the prefix that the context names.
func (s *traceSource) jetStream() (jetstream.JetStream, error) {
	switch x := s.context; {
	case x != nil && x.JSDomain != "":
		return jetstream.NewWithDomain(s.nc, x.JSDomain)
	case x != nil && x.JSAPIPrefix != "":
		return jetstream.NewWithAPIPrefix(s.nc, x.JSAPIPrefix)
	}
	return jetstream.New(s.nc)
}

// exportAndAck passes a trace message from the stream to the exporter, and acknowledges it when the exporter is done
// with it.
func (s *traceSource) exportAndAck(m jetstream.Msg) {
	s.mu.Lock()
	s.unacked[m] = true
	s.mu.Unlock()
	s.exporter.Add(exporter.Message{Body: m.Data(), Encoding: m.Headers().Get(trace.ContentEncodingHeader), Done: func() {
		s.mu.Lock()
		delete(s.unacked, m)
		s.mu.Unlock()
		if err := m.Ack(); err != nil {
			s.log.Warnf("Acknowledge a trace message: %v", err)
		}
	}})
}

// extendAckWaits periodically extends the ack wait of the messages whose spans have not been exported yet. It runs
// until ctx ends.
func (s *traceSource) extendAckWaits(ctx context.Context) {
	tick := time.NewTicker(exportAckWait / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s.mu.Lock()
		for m := range s.unacked {
			if err := m.InProgress(); err != nil {
				break // the connection is lost; the stream will redeliver the messages
			}
		}
		s.mu.Unlock()
	}
}
