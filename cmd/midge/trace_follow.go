package main

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
)

// followMargin is for how much longer than --follow the streams are asked to follow, so that they do not end first.
const followMargin = time.Second

// buildTimeline returns the timeline of msg as far as it is known.
func buildTimeline(msg *tracer.Message) []*timeline.Message {
	return []*timeline.Message{timeline.Build(msg.Collector.Root(), msg.Life(), msg.KnownAge())}
}

// followStreamEvents implements --follow: it prints what happens to msg after a stream has stored it, such as
// deliveries to consumers, and at the end its timeline. After new events it calls updateFiles to rewrite the HTML and
// SVG files, so that the files are up to date if the command is interrupted.
func (p *program) followStreamEvents(t *tracer.Tracer, msg *tracer.Message, f *traceFlags, updateFiles func() error) error {
	if !f.json {
		fmt.Fprintf(p.stdout, "\nEvents in streams during the next %v:\n", f.follow)
	}
	shown, drawn := 0, 0
	var writeErr error
	show := func() bool {
		if n := len(msg.Life()); drawn < n {
			drawn, writeErr = n, updateFiles()
		}
		for ; shown < len(msg.Events); shown++ {
			s := &msg.Events[shown]
			if f.json {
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
	if writeErr == nil {
		writeErr = updateFiles() // what still waits has waited until the last heartbeat
	}
	if writeErr != nil || f.json {
		return writeErr
	}
	messages := buildTimeline(msg)
	isFollowed := messages[0].Headline().IsFollowed
	if shown == 0 && isFollowed {
		fmt.Fprintln(p.stdout, "none")
	} else if shown == 0 {
		fmt.Fprintln(p.stdout, "none; "+wording.Escape(outcome.Judge(msg.Collector.Root()).ExplainUnfollowed()))
	}
	if !isFollowed {
		return nil
	}
	fmt.Fprintln(p.stdout)
	if err := timeline.WriteText(cmp.Or(f.timeline, p.stdout), messages, ""); err != nil {
		return err
	}
	if m := messages[0]; m.Headline().Status == outcome.UnderWay {
		fmt.Fprintf(p.stdout, "This is as of the stream's last report, %s after the publish.\n", wording.Latency(m.Age))
	}
	return nil
}

// errFollowNeedsDeliver is the error for --follow without --deliver. A trace-only message is never stored, so it has no
// stream events to follow.
var errFollowNeedsDeliver = remedy.With(errors.New("--follow is for a message that is delivered"), "add --deliver")
