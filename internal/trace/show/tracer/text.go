package tracer

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace/link"
	"github.com/midge-nats/midge/trace/render"
)

// This file has the text of midge trace.

// WriteText writes what has become of a message and what to do about it, and then its path as a tree. why is its
// explanation, or nil, and outages are the lines about links that are down.
func WriteText(w io.Writer, r Request, s *Message, why *explain.Answer, outages []string) error {
	switch {
	case s.Response != nil:
		fmt.Fprintf(w, "Request on %q, %d bytes\n", r.Subject, len(r.Payload))
		printResponse(w, s.Response, why == nil || why.Remedy == "" || s.Response.Outcome != watch.NoResponders)
		defer printHints(w, s.Response)
	case r.Deliver:
		fmt.Fprintf(w, "Message on %q, %d bytes, to be delivered\n", r.Subject, len(r.Payload))
	default:
		fmt.Fprintf(w, "Message on %q, %d bytes, traced only, not delivered\n", r.Subject, len(r.Payload))
	}
	if s.Collector.Root() == nil {
		return nil
	}
	if s.Response == nil && why == nil {
		printOutcome(w, s.Collector.Root(), r.Deliver, outages)
	} else if why != nil {
		fmt.Fprintln(w)
		if _, err := why.WriteTo(w); err != nil {
			return fmt.Errorf("write the result: %w", err)
		}
		if s.Response == nil && why.LikelyCause == nil && len(outages) > 0 { // a configuration file does not know them
			fmt.Fprintln(w, strings.Join(outages, "\n"))
		}
	}
	if !r.Deliver && len(r.Payload) == 0 && len(outcome.Select(outcome.Judge(s.Collector.Root()).Receivers, outcome.Stream)) > 0 {
		fmt.Fprintln(w, outcome.RoomUnknown)
	}
	fmt.Fprintln(w)
	err := render.Text(w, s.Collector.Root(), render.Options{Timestamps: true, Unlinked: len(s.Collector.Unlinked())})
	if err != nil {
		return fmt.Errorf("write trace: %w", err)
	}
	// The verdict on a request names the missing traces itself, and has better advice.
	if s.Collector.Root().LacksTraces() && (s.Response == nil || len(s.Response.Unseen) == 0) {
		fmt.Fprintf(w, "\n%s\n", outcome.TraceIncomplete)
	}
	return nil
}

// printOutcome prints who has got a message and, if somebody has not, why, and the remedy.
func printOutcome(w io.Writer, root *link.Node, wasDelivered bool, outages []string) {
	text, next := outcome.DescribeWay(root, wasDelivered)
	fmt.Fprintf(w, "Outcome: %s\n", wording.Escape(text))
	if len(outages) > 0 {
		next = strings.Join(outages, "\n")
	}
	if next != "" {
		fmt.Fprintf(w, "Next: %s\n", next)
	}
}

// printResponse prints the verdict on the response, and the next step unless an explanation has a better one.
func printResponse(w io.Writer, r *outcome.Response, withRemedy bool) {
	fmt.Fprintf(w, "Outcome: %s\n%s\n", r.Label(), r.Text)
	if r.Remedy != "" && withRemedy {
		fmt.Fprintf(w, "Next: %s\n", r.Remedy)
	}
}

// printHints prints what follows the tree of a request: its time, what the trace could not see, and what else may be
// wrong.
func printHints(w io.Writer, r *outcome.Response) {
	if r.RoundTrip > 0 || len(r.PossibleCauses)+len(r.Unseen)+len(r.Hints) > 0 {
		fmt.Fprintln(w)
	}
	if r.RoundTrip > 0 {
		fmt.Fprintf(w, "Round trip: %v\n", r.RoundTrip.Round(time.Microsecond))
	}
	if len(r.PossibleCauses) > 0 {
		fmt.Fprintf(w, "Possible causes:\n  %s\n", strings.Join(r.PossibleCauses, "\n  "))
	}
	for _, line := range r.Unseen {
		fmt.Fprintf(w, "Unknown: %s\n", line)
	}
	for _, line := range r.Hints {
		fmt.Fprintln(w, line)
	}
}
