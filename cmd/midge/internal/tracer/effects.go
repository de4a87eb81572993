package tracer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// HasSideEffects reports whether nats-server and early releases of midge may act on the message even if it is
// trace-only. [trace.md 13]
func (r *Request) HasSideEffects() bool { return trace.IsServiceSubject(r.Subject) }

// isOtherServer reports whether n's trace shows that it is nats-server or an early release of midge.
func isOtherServer(n *link.Node) bool { return !n.Missing && !n.Message.Midge && n.Domain() == "" }

// requireMidge returns an error unless the connected server ignores trace-only requests. Such a server also keeps them
// from the servers behind it that do not. INFO does not tell servers apart, so requireMidge traces a harmless message to
// the tracer's own inbox.
func (t *Tracer) requireMidge(ctx context.Context) error {
	s, err := t.sendRequest(&Request{Subject: t.inbox + ".0"}, false, "")
	if err != nil {
		return err
	}
	t.sent = nil // it must not become the result
	arrived := func() bool { _, ok := s.RoundTrips[""]; return ok }
	if err := t.await(ctx, arrived); err != nil {
		return err
	}
	if !arrived() {
		return t.errNoTrace()
	}
	if isOtherServer(s.Collector.Root()) {
		return remedy.With(fmt.Errorf("%q is not traced: server %q might execute the request even if it is only traced",
			t.request.Subject, link.ShortName(t.nc.ConnectedServerName())),
			"nothing was published on that subject; connect to a current midge, or send the request for real with midge trace --deliver")
	}
	return nil
}

// checkNoEffects returns an error if a mapping or import has turned the trace-only message s into a request to a server
// that executes such requests. That cannot be known beforehand, but the message must not be sent again or be
// reported as harmless.
func (t *Tracer) checkNoEffects(s *Message) (err error) {
	root := s.Collector.Root()
	if root == nil {
		return nil
	}
	root.Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			if to := cmp.Or(e.To, e.Subject); isOtherServer(n) && trace.IsServiceSubject(to) {
				err = remedy.With(fmt.Errorf("%q became %q on server %q, which may have executed the request although it was only traced",
					t.request.Subject, to, n.Name()), "only a current midge ignores such requests")
			}
		}
	})
	return err
}
