package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/outcome"
	"github.com/midge-nats/midge/internal/trace/tracer"
	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// toPageStreamEvent converts a stream event to the type that the HTML and SVG output of a trace uses.
func toPageStreamEvent(s *tracer.StreamEvent) tracepage.StreamEvent {
	return tracepage.StreamEvent{
		Time: s.JS.Time, Type: s.JS.Type, Server: s.Server.Name, Stream: s.JS.Stream, Seq: s.JS.Seq, To: s.JS.To, Consumer: s.JS.Consumer, Deliveries: s.JS.Deliveries,
	}
}

// followStreamEvents implements --follow: it prints what happens to msg after a stream has stored it, such as
// deliveries to consumers. After new events it calls updateFiles to rewrite the HTML and SVG files, so that the files
// are up to date if the command is interrupted.
func (p *program) followStreamEvents(t *tracer.Tracer, msg *tracer.Message, f *traceFlags, updateFiles func() error) error {
	if !f.json {
		fmt.Fprintf(p.stdout, "\nEvents in streams during the next %v:\n", f.follow)
	}
	shown := 0
	var writeErr error
	show := func() bool {
		if shown < len(msg.Events) {
			writeErr = updateFiles()
		}
		for ; shown < len(msg.Events); shown++ {
			if s := &msg.Events[shown]; f.json {
				fmt.Fprintf(p.stdout, "%s\n", s.Raw)
			} else {
				fmt.Fprintln(p.stdout, s)
			}
		}
		return writeErr != nil
	}
	if err := t.FollowStreamEvents(f.follow, f.timeout, show); err != nil {
		return remedy.With(err, "the message was published, but its later events are not shown")
	}
	if writeErr != nil {
		return writeErr
	}
	switch got := outcome.Judge(msg.Collector.Root()); {
	case shown > 0 || f.json:
	case len(outcome.Select(slices.Concat(got.Receivers, got.Unseen), outcome.Stream)) == 0:
		fmt.Fprintln(p.stdout, "none; the trace shows no stream that stored the message")
	default:
		fmt.Fprintln(p.stdout, "none; either nothing happened to the message, or the stream's server is not midge with trace { jetstream: lifecycle }")
	}
	return nil
}

// errFollowNeedsDeliver is the error for --follow without --deliver. A trace-only message is never stored, so it has no
// stream events to follow.
var errFollowNeedsDeliver = remedy.With(errors.New("--follow is for a message that is delivered"), "add --deliver")
