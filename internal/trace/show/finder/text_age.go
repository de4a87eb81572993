package finder

import (
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
)

// youngStreamAge is the age up to which midge find points out that a stream may have replaced another.
const youngStreamAge = 24 * time.Hour

// describeYoungStream returns a sentence about the searched stream that is most likely to have lost its earlier
// messages, or "". No server knows of an earlier stream of the same name. [I-1] [I-20]
func (t *resultText) describeYoungStream() string {
	streams := slices.DeleteFunc(slices.Clone(t.result.Searched), func(c Coverage) bool {
		return c.Created.IsZero() || (!c.InMemory && t.now.Sub(c.Created) >= youngStreamAge)
	})
	if len(streams) == 0 {
		return ""
	}
	slices.SortStableFunc(streams, func(a, b Coverage) int { return b.Created.Compare(a.Created) })
	inMemory := slices.IndexFunc(streams, func(c Coverage) bool { return c.InMemory })
	text := t.describeStreamAge(&streams[max(inMemory, 0)]) + ". If it existed before, its sequences began again."
	if n := len(streams) - 1; n > 0 {
		text += " Also new or in memory: " + wording.Count(n, "other stream") + "."
	}
	return text
}

func (t *resultText) describeStreamAge(c *Coverage) string {
	text := fmt.Sprintf("Stream %s was created at %s", wording.Text(c.Stream), t.clockAndAge(c.Created))
	if !c.ServerStarted.IsZero() {
		switch delay := c.Created.Sub(c.ServerStarted); {
		case delay >= 0 && delay < diagnosis.StartupWindow:
			text += ", just after its server started"
		case delay < 0 && c.InMemory: // a cluster remembers the stream, but not its messages
			text += ", and its server started at " + t.clockAndAge(c.ServerStarted)
		}
	}
	switch {
	case c.InMemory && c.ServerStarted.IsZero():
		text += "; it has memory storage, which a restart of all its servers empties"
	case c.InMemory:
		text += "; it has memory storage, which a restart empties"
	}
	return text
}
