package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/ui/tracepage"
)

// sequel is one event in the life of a message after a stream has stored it, such as a
// delivery. A server with trace { jetstream: lifecycle } sends it to the trace's
// destination.
type sequel struct {
	Server struct{ Name string }
	JS     struct {
		Type       string
		Time       time.Time `json:"ts"`
		Stream     string
		Seq        uint64
		Subject    string
		Consumer   string
		Deliveries uint64
	}
	raw []byte
}

// parseSequel reads a message sent to a trace destination, and reports whether it is a
// sequel rather than a trace.
func parseSequel(body []byte) (s sequel, ok bool) {
	s.raw = body
	return s, json.Unmarshal(body, &s) == nil && s.JS.Type != ""
}

// String returns the line that is shown.
func (s *sequel) String() string {
	line := fmt.Sprintf("%s  %-14s  message %d of stream %q on server %q", s.JS.Time.Format("15:04:05.000"), s.JS.Type, s.JS.Seq, s.JS.Stream, s.Server.Name)
	if s.JS.Consumer != "" {
		line += fmt.Sprintf(", consumer %q, delivery %d", s.JS.Consumer, s.JS.Deliveries)
	}
	return line
}

// later returns the event for the page of the trace.
func (s *sequel) later() tracepage.Later {
	return tracepage.Later{
		Time: s.JS.Time, Type: s.JS.Type, Server: s.Server.Name, Stream: s.JS.Stream, Seq: s.JS.Seq, Consumer: s.JS.Consumer, Deliveries: s.JS.Deliveries,
	}
}

// follow shows the events of a delivered message in streams as they happen. It also rewrites the
// files of the trace with each event, so that they are complete if the command is interrupted.
func (p *program) follow(t *tracer, of *traced, f *traceFlags, write func() error) error {
	if !f.json {
		fmt.Fprintf(p.stdout, "\nEvents in streams during the next %v:\n", f.follow)
	}
	shown := 0
	var unwritten error
	show := func() bool {
		if shown < len(of.sequels) {
			unwritten = write()
		}
		for ; shown < len(of.sequels); shown++ {
			if s := &of.sequels[shown]; f.json {
				fmt.Fprintf(p.stdout, "%s\n", s.raw)
			} else {
				fmt.Fprintln(p.stdout, s)
			}
		}
		return unwritten != nil
	}
	if err := t.await(context.Background(), f.follow, show); err != nil {
		return err
	}
	if unwritten != nil {
		return unwritten
	}
	if shown == 0 && !f.json {
		fmt.Fprintln(p.stdout, "none; the stream's server has to be midge with trace { jetstream: lifecycle }")
	}
	return nil
}

// errFollow is the error for --follow without --deliver: no stream stores the message then.
var errFollow = withRemedy(errors.New("--follow is for a message that is delivered"), "add --deliver")
