package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/cmd/midge/internal/display"
	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/internal/finder"
	"github.com/midge-nats/midge/jetstream/api"
)

// youngStreamAge is the age up to which midge find points out that a stream may have replaced another.
const youngStreamAge = 24 * time.Hour

// writeStreamAges writes when the streams were created, if nothing was found, or a sequence was looked up and no removal explains its
// absence. The message may have been in an earlier stream of the same name, of which no server knows. [I-1] [I-20]
func (t *findText) writeStreamAges() {
	r := t.result
	hasKnownRemoval := func(m *finder.Message) bool { return m.Removal != nil && m.RemovedBy != api.RemovedByUnknown }
	needsAges := r.IsEmpty() || (t.query.Seq != 0 && !slices.ContainsFunc(r.Messages, hasKnownRemoval))
	if !needsAges {
		return
	}
	isSuspect := func(c finder.Coverage) bool { return c.InMemory || t.now.Sub(c.Created) < youngStreamAge }
	streams := slices.DeleteFunc(slices.Clone(r.Searched), func(c finder.Coverage) bool {
		return c.Created.IsZero() || (len(r.Searched) > 1 && !isSuspect(c))
	})
	slices.SortStableFunc(streams, func(a, b finder.Coverage) int { return b.Created.Compare(a.Created) })
	for _, c := range streams[:min(len(streams), maxListedNames)] {
		t.WriteString(t.describeStreamAge(&c) + ".\n")
	}
	if n := len(streams) - maxListedNames; n > 0 {
		fmt.Fprintf(t, "Also new or in memory: %s.\n", display.Count(n, "other stream"))
	}
	if slices.ContainsFunc(streams, isSuspect) {
		t.WriteString("If a stream was lost or deleted, and created again, its earlier messages are gone, and its sequences began again.\n")
	}
}

func (t *findText) describeStreamAge(c *finder.Coverage) string {
	text := fmt.Sprintf("Stream %s was created at %s", display.Text(c.Stream), t.clockAndAge(c.Created))
	delay := c.Created.Sub(c.ServerStarted)
	switch {
	case c.ServerStarted.IsZero():
	case delay >= 0 && delay < diagnosis.StartupWindow:
		text += ", just after its server started"
	case delay < 0 && c.InMemory: // a cluster remembers the stream, but not its messages
		text += ", and its server started at " + t.clockAndAge(c.ServerStarted)
	}
	switch {
	case c.InMemory && c.ServerStarted.IsZero():
		text += "; it has memory storage, which a restart of all its servers empties"
	case c.InMemory:
		text += "; it has memory storage, which a restart empties"
	}
	return text
}
