package server

import (
	"bytes"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// WatchTraces subscribes to the trace destination of every account that has one, and calls receive for each trace
// message until stop is called. The receive function gets the body of the message and its content encoding; it may be
// called concurrently and must return quickly. WatchTraces is meant for HTTP handlers in other midge packages.
func (s *Server) WatchTraces(receive func(account string, body []byte, encoding string)) (stop func(), err error) {
	var ends []func()
	stop = func() {
		for _, end := range ends {
			end()
		}
	}
	for acc := range s.broker.Accounts() {
		t := acc.Tracing()
		if t == nil || t.Dest == "" {
			continue
		}
		sub, err := acc.AddHandler(t.Dest, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			receive(acc.DisplayName(), bytes.Clone(m.Payload()), string(protocol.HeaderValue(m.Header(), trace.ContentEncodingHeader)))
			return true
		})
		if err != nil {
			stop()
			return nil, fmt.Errorf("traces of account %q: %w", acc.DisplayName(), err)
		}
		ends = append(ends, func() { acc.RemoveHandler(sub) })
	}
	return stop, nil
}

// WatchSamples calls receive with the result for each message that any server traces because of its trace.sample
// option, until stop is called. The receive function may be called concurrently, must return quickly, and must not
// retain its argument. WatchSamples is meant for HTTP handlers in other midge packages. [D-26]
func (s *Server) WatchSamples(receive func(result []byte)) (stop func(), err error) {
	return s.receiveFromWatches(watch.SampleSubject, receive)
}

// FollowSamples is like WatchSamples, but also asks streams to follow those messages. It passes their lifecycle events
// to receive too; [trace.ParseLife] recognizes them. [D-42]
func (s *Server) FollowSamples(receive func(resultOrEvent []byte)) (stop func(), err error) {
	stopResults, err := s.WatchSamples(receive)
	if err != nil {
		return nil, err
	}
	stopEvents, err := s.receiveFromWatches(watch.LifePrefix+"*", receive)
	if err != nil {
		stopResults()
		return nil, err
	}
	return func() {
		stopResults()
		stopEvents()
	}, nil
}

// receiveFromWatches passes the payloads on a subject of the system account to receive.
func (s *Server) receiveFromWatches(subj string, receive func([]byte)) (stop func(), err error) {
	acc := s.systemAccount()
	if acc == nil {
		return nil, errNoSurvey
	}
	sub, err := acc.AddHandler(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		receive(m.Payload())
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("results of standing watches: %w", err)
	}
	return func() { acc.RemoveHandler(sub) }, nil
}

// OpenTraceInbox lets the in-process client with connection id cid use subjects that match inbox+".*" as trace
// destinations, regardless of its permissions. It calls receive for each trace message until stop is called. The
// receive function may be called concurrently and must return quickly. The returned view is the most detailed one that
// the client is allowed. OpenTraceInbox is meant for HTTP handlers in other midge packages.
func (s *Server) OpenTraceInbox(cid uint64, inbox string, receive func(dest string, body []byte, encoding string)) (view trace.View, stop func(), err error) {
	c := s.clients.AllowTraceInbox(cid, inbox)
	if c == nil {
		return view, nil, fmt.Errorf("trace inbox: connection %d is not an in-process client", cid)
	}
	acc := c.Account()
	sub, err := acc.AddHandler(inbox+".*", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		receive(string(m.Subject), bytes.Clone(m.Payload()), string(protocol.HeaderValue(m.Header(), trace.ContentEncodingHeader)))
		return true
	})
	if err != nil {
		return view, nil, fmt.Errorf("trace inbox: %w", err)
	}
	return c.WidestTraceView(), func() { acc.RemoveHandler(sub) }, nil
}

// IsErased reports whether the message that was published at the given time may have been erased since, so that its
// trace must not be shown. id is its Nats-Msg-Id, and result what WatchSamples has passed; both may be empty. IsErased
// is meant for HTTP handlers in other midge packages. [I-46]
func (s *Server) IsErased(account, subject, id string, published time.Time, result []byte) bool {
	x := drops.Record{Time: published, Subject: subject, ID: drops.ShortID(id)}
	return s.broker.History().IsForgotten(&drops.Item{Account: account, Entry: drops.Entry{Record: x}, Result: result})
}
