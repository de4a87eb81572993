package netx

import (
	"context"
	"net/http/httptrace"
	"time"
)

// WithRequestTimeout returns a context for HTTP requests that ends after timeout, with the cause
// context.DeadlineExceeded. A lookup of a host name does not count: it has a limit of its own, and the timeout begins
// again when it has ended. However many lookups there are, the context ends after that limit plus the timeout.
func WithRequestTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	end := time.Now().Add(lookupTimeout + timeout)
	timer := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	restart := func(d time.Duration) {
		if ctx.Err() == nil {
			timer.Reset(min(d, time.Until(end)))
		}
	}
	trace := &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { restart(lookupTimeout) },
		DNSDone:  func(httptrace.DNSDoneInfo) { restart(timeout) },
	}
	return httptrace.WithClientTrace(ctx, trace), func() {
		cancel(nil)
		timer.Stop()
	}
}
