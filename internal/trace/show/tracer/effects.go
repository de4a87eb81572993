package tracer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// HasSideEffects reports whether nats-server and early releases of midge may act on the message even if it is
// trace-only. [trace.md 13]
func (r *Request) HasSideEffects() bool { return trace.IsServiceSubject(r.Subject) }

// mayIgnoreTraceOnlyFlag reports whether the server n may execute an API request even if it is marked trace-only.
// nats-server and early releases of midge do that.
func mayIgnoreTraceOnlyFlag(n *link.Node) bool {
	return !n.Missing && !n.Message.Midge && n.Domain() == ""
}

// checkServerIsMidge returns an error unless the connected server is a current midge. A current midge does not execute
// trace-only API requests, and does not forward them to servers that would. INFO does not identify midge, so
// checkServerIsMidge traces a harmless message to the tracer's own inbox and inspects the trace.
func (t *Tracer) checkServerIsMidge(ctx context.Context) error {
	s, err := t.sendRequest(&Request{Subject: t.inbox + ".0"}, false, "")
	if err != nil {
		return err
	}
	t.sent = nil // keep Trace from returning this test message as its result
	arrived := func() bool { _, ok := s.RoundTrips[""]; return ok }
	if err := t.await(ctx, arrived); err != nil {
		return err
	}
	if !arrived() {
		return t.errNoTrace()
	}
	if mayIgnoreTraceOnlyFlag(s.Collector.Root()) {
		return remedy.With(fmt.Errorf("%q is not traced: server %q might execute the request even if it is only traced",
			t.request.Subject, link.ShortName(t.nc.ConnectedServerName())),
			"nothing was published on that subject; connect to a current midge, or send the request for real with midge trace --deliver")
	}
	return nil
}

// checkNoSideEffects returns an error if the trace of s shows that a mapping or import turned the message into an API
// request, on a server that executes such requests even if they are trace-only. By then the request may have run. The
// error stops further probes and tells the user.
func (t *Tracer) checkNoSideEffects(s *Message) (err error) {
	s.Collector.Root().Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			if to := cmp.Or(e.To, e.Subject); mayIgnoreTraceOnlyFlag(n) && trace.IsServiceSubject(to) {
				err = remedy.With(fmt.Errorf("%q became %q on server %q, which may have executed the request although it was only traced",
					t.request.Subject, to, n.Name()), "only a current midge ignores such requests")
			}
		}
	})
	return err
}
