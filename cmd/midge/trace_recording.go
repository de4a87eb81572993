package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// maxRecordingBytes is the maximum size of a recorded trace file, and of the payload that it describes, in bytes.
const maxRecordingBytes = 64 << 20

// recordedTrace is what midge trace --json prints and midge trace expect reads. The message's headers are only in the
// trace messages, so that a value that servers redact does not end up in a file.
type recordedTrace struct {
	Subject   string            `json:"subject"`
	Reply     string            `json:"reply,omitempty"`
	Size      int               `json:"size,omitempty"` // payload size in bytes
	Delivered bool              `json:"delivered"`
	Complete  bool              `json:"complete"`
	Response  *outcome.Response `json:"response,omitempty"` // only with --request
	Messages  []json.RawMessage `json:"messages"`

	root *link.Node // set by readRecordedTrace
}

// readRecordedTrace reads a file written by midge trace --json. It ignores the stream events that --follow appends.
func readRecordedTrace(file string) (*recordedTrace, error) {
	r := new(recordedTrace)
	if err := textfile.ReadJSON(file, maxRecordingBytes, r); err != nil {
		return nil, err
	}
	var c link.Collector
	for i, raw := range r.Messages {
		m, err := trace.ParseLimited(raw, "", maxRecordingBytes)
		if err != nil {
			return nil, fmt.Errorf("%s: entry %d: %w", file, i+1, err)
		}
		c.Add(m)
	}
	r.root = c.Root()
	switch {
	case r.root == nil || !subject.ValidLiteral(r.Subject):
		return nil, errors.New(file + ": it contains no trace")
	case r.Size < 0 || r.Size > maxRecordingBytes:
		return nil, fmt.Errorf("%s: no message has a size of %d", file, r.Size)
	case r.root.LacksTraces():
		return nil, errors.New(file + ": not all servers had responded")
	}
	return r, nil
}

// request rebuilds the recorded message. A header given with --header replaces the recorded header of the same name.
func (r *recordedTrace) request(f *traceFlags) (tracer.Request, error) {
	f.reply = r.Reply
	request, err := f.request([]string{r.Subject})
	if err != nil {
		return request, err
	}
	// Do not ask for compression. The recorded message did not, and the extra header would count against size limits.
	request.Payload, request.Compress = make([]byte, r.Size), false
	for name, values := range r.header() {
		if request.Header[name] != nil {
			continue
		}
		if slices.Contains(values, trace.Redacted) {
			return request, remedy.With(fmt.Errorf("the server redacted header %q in the recorded trace", name), "give its value with -H NAME:VALUE")
		}
		request.Header[name] = values
	}
	return request, nil
}

// header returns the headers that the user set on the recorded message. If a stream stored that message, single-use
// headers such as Nats-Msg-Id are left out, because the stream would reject a second message with them.
func (r *recordedTrace) header() nats.Header {
	var header nats.Header
	stored := false
	r.root.Walk(func(n *link.Node) {
		if header == nil {
			header = maps.Clone(n.Message.Request.Header) // nil if this hop sent no trace
		}
		stored = stored || (r.Delivered && (n.Domain() != "" ||
			slices.ContainsFunc(n.Message.Events, func(e trace.Event) bool { return e.Type == trace.JetStreamType && e.Error == "" })))
	})
	maps.DeleteFunc(header, func(name string, _ []string) bool {
		isTraceHeader := strings.HasPrefix(name, "Nats-Trace-") || strings.HasPrefix(name, "Midge-Trace-")
		isValidOnce := name == nats.MsgIdHdr || strings.HasPrefix(name, "Nats-Expected-Last-")
		return isTraceHeader || name == "Nats-Request-Info" || (stored && isValidOnce)
	})
	return header
}
