package main

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/midge-nats/midge/cmd/midge/internal/tracer"
	"github.com/midge-nats/midge/trace/render"
)

// printTrace prints the path of a message as a tree, with the time of each step. It adds a note if the trace is
// incomplete.
func (p *program) printTrace(r tracer.Request, s *tracer.Message) error {
	how := "traced only, not delivered"
	if r.Deliver {
		how = "to be delivered"
	}
	if s.Response == nil {
		fmt.Fprintf(p.stdout, "Message on %q, %d bytes, %s\n", r.Subject, len(r.Payload), how)
	} else {
		fmt.Fprintf(p.stdout, "Request on %q, %d bytes\n", r.Subject, len(r.Payload))
		defer p.printResponse(s.Response)
	}
	if s.Collector.Root() == nil {
		return nil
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

// printTraceMermaid prints the path of a message as a Mermaid diagram.
func (p *program) printTraceMermaid(_ tracer.Request, s *tracer.Message) error {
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
