package tracer

// A leafnode connection that denies inboxes stops a response, and also the traces that would tell of it. [I-40]

import (
	"context"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// spareInboxPrefix takes the place of nats.InboxPrefix in the trace destinations, if that gets more traces. It is an
// ordinary subject to the servers.
const spareInboxPrefix = "_midge_trace."

// trySpareInbox probes with another trace destination if the probe, which may be nil, lacks a trace from behind a
// leafnode connection. It keeps that destination if more traces arrive on it. The reply subject does not change, and a
// prefix that the user has chosen is respected.
func (t *Tracer) trySpareInbox(ctx context.Context, probe *Message) {
	if probe == nil || t.nc.Opts.InboxPrefix != "" || outcome.FindSilentLeafnode(probe.Collector.Root()) == nil {
		return
	}
	inbox, spare := t.inbox, spareInboxPrefix+strings.TrimPrefix(t.inbox, nats.InboxPrefix)
	if _, err := t.nc.ChanSubscribe(spare+".*", t.traces); err != nil {
		return
	}
	t.inbox, t.sent = spare, nil
	// An error means that the user may not use the spare inbox. A lost connection fails the request itself.
	if other, err := t.sendProbes(ctx); err != nil || other.Collector.Len() <= probe.Collector.Len() {
		t.inbox = inbox
	}
}
