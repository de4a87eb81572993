package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/cmd/midge/internal/tracer"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/internal/trace/outcome"
	"github.com/midge-nats/midge/trace/render"
)

// printTrace prints what has become of a message and what to do about it, and then its path as a tree. why is its explanation,
// or nil, and outages are the lines about links that are down.
func (p *program) printTrace(r tracer.Request, s *tracer.Message, why *explain.Answer, outages []string) error {
	switch {
	case s.Response != nil:
		fmt.Fprintf(p.stdout, "Request on %q, %d bytes\n", r.Subject, len(r.Payload))
		p.printResponse(s.Response, why == nil || why.Remedy == "" || s.Response.Outcome != watch.NoResponders)
		defer p.printHints(s.Response)
	case r.Deliver:
		fmt.Fprintf(p.stdout, "Message on %q, %d bytes, to be delivered\n", r.Subject, len(r.Payload))
	default:
		fmt.Fprintf(p.stdout, "Message on %q, %d bytes, traced only, not delivered\n", r.Subject, len(r.Payload))
	}
	if s.Collector.Root() == nil {
		return nil
	}
	if s.Response == nil && why == nil {
		p.printOutcome(outcome.Judge(s.Collector.Root()), r.Deliver, outages)
	} else if why != nil {
		fmt.Fprintln(p.stdout)
		if _, err := why.WriteTo(p.stdout); err != nil {
			return fmt.Errorf("write the result: %w", err)
		}
		if s.Response == nil && why.LikelyCause == nil && len(outages) > 0 { // a configuration file does not know them
			fmt.Fprintln(p.stdout, strings.Join(outages, "\n"))
		}
	}
	if !r.Deliver && len(r.Payload) == 0 && len(outcome.Select(outcome.Judge(s.Collector.Root()).Receivers, outcome.Stream)) > 0 {
		fmt.Fprintln(p.stdout, "Unknown: whether a stream and its account have room for more than this empty message. Give a payload of the real size.")
	}
	fmt.Fprintln(p.stdout)
	err := render.Text(p.stdout, s.Collector.Root(), render.Options{Timestamps: true, Unlinked: len(s.Collector.Unlinked())})
	if err != nil {
		return fmt.Errorf("write trace: %w", err)
	}
	// The verdict on a request names the missing traces itself, and has better advice.
	if s.Collector.Root().LacksTraces() && (s.Response == nil || len(s.Response.Unseen) == 0) {
		fmt.Fprint(p.stdout, "\nThe trace is not complete: no response came from the servers marked as missing. They may not know\n"+
			"this client's subscription yet, the response was lost, or they keep traces private.\nTry a longer --timeout.\n")
	}
	return nil
}

// printOutcome prints who has got a message and, if somebody has not, why, and the remedy.
func (p *program) printOutcome(o *outcome.Outcome, wasDelivered bool, outages []string) {
	verb, count := "would reach", wording.Count(len(o.Receivers), "receiver")
	if wasDelivered {
		verb = "reached"
	}
	if o.IsPartial() || len(outcome.Select(o.Receivers, outcome.Domain)) > 0 {
		count = "at least " + count
	}
	text, next := verb+" "+count, ""
	failure, losses := o.FindMainFailure(), o.ListLosses()
	switch {
	case o.IsUndelivered():
		text, next = verb+" nobody: "+failure.DescribeFailure(), failure.Remedy()
	case len(o.Receivers) == 0:
		text = "unknown: " + o.Unseen[0].DescribeUnseen()
	case len(losses) > 0:
		text, next = text+", and not "+wording.Count(len(losses), "other")+": "+failure.DescribeFailure(), failure.Remedy()
	}
	fmt.Fprintf(p.stdout, "Outcome: %s\n", wording.Escape(text))
	if len(outages) > 0 {
		next = strings.Join(outages, "\n")
	}
	if next != "" {
		fmt.Fprintf(p.stdout, "Next: %s\n", next)
	}
}

// printTraceMermaid prints the path of a message as a Mermaid diagram.
func (p *program) printTraceMermaid(s *tracer.Message) error {
	if s.Response != nil {
		fmt.Fprintln(p.stderr, s.Response.Text)
	}
	if s.Collector.Root() == nil {
		return nil
	}
	if err := render.Mermaid(p.stdout, s.Collector.Root()); err != nil {
		return fmt.Errorf("write trace: %w", err)
	}
	return nil
}

// printTraceJSON prints the trace messages as JSON, as the servers sent them.
func (p *program) printTraceJSON(r tracer.Request, s *tracer.Message) error {
	e := json.NewEncoder(p.stdout)
	e.SetIndent("", "  ")
	err := e.Encode(&recordedTrace{
		Subject: r.Subject, Reply: cmp.Or(s.Reply, r.Reply), Size: len(r.Payload), Delivered: r.Deliver, Complete: s.Collector.Complete(),
		Response: s.Response, Messages: append([]json.RawMessage{}, s.Raw...),
	})
	if err != nil {
		return fmt.Errorf("write traces: %w", err)
	}
	return nil
}
