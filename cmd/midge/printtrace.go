package main

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/trace/render"
)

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
