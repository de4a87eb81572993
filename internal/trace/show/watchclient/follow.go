package watchclient

// This file shows what becomes of watched messages after streams have stored them. [D-42]

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// openLineDelay is the age at which a message that its consumers have not finished with is shown as it stands.
const openLineDelay = 5 * time.Second

// followedMessage is a watched message whose result has been printed.
type followedMessage struct {
	result  *watch.Result
	root    *link.Node
	stores  []spans.StoreSpan
	path    *pathSummary
	arrived time.Time // when its result did
	isShown bool      // it has had its line for openLineDelay
	printed string    // the text that it has had last
}

// followedJSON is the line of --json for a followed message.
type followedJSON struct {
	FollowID string       `json:"follow_id"`
	Headline string       `json:"headline"`
	Life     []trace.Life `json:"life"`
}

func (m *followedMessage) buildTimeline(events []trace.Life) *timeline.Message {
	return timeline.Build(m.root, events, m.result.Duration+time.Since(m.arrived))
}

// follow waits for the events of a result's message.
func (o *Output) follow(r *watch.Result, root *link.Node, stores []spans.StoreSpan, path *pathSummary) {
	model := timeline.Build(root, nil, 0)
	if r.FollowID == "" { // if a stream has stored it, what consumers do with it stays unknown
		o.summary.addTimeline(path, r, model)
		return
	}
	now := time.Now()
	o.followed.Add(r.FollowID, &followedMessage{result: r, root: root, stores: stores, path: path, arrived: now}, len(model.Stored), now)
}

// checkFollowed shows the messages that are late, or whose streams have fallen silent. No event may be waiting to be
// read.
func (o *Output) checkFollowed(now time.Time) {
	o.followed.Expire(now)
	o.followed.Each(func(m *followedMessage, events []trace.Life) {
		if !m.isShown && !o.opts.JSON && now.Sub(m.arrived) >= openLineDelay {
			m.isShown = true
			o.printTimeline(m, m.buildTimeline(events), events)
		}
	})
}

// finishFollowed prints and exports all that is known of a message.
func (o *Output) finishFollowed(m *followedMessage, events []trace.Life) {
	if o.opts.Sender != nil {
		o.export(o.opts.Maker.FollowedMessageSpans(m.stores, events))
	}
	model := m.buildTimeline(events)
	o.printTimeline(m, model, events)
	o.summary.addTimeline(m.path, m.result, model)
}

// printTimeline prints the headline of a message, or with --tree its timeline. It prints nothing if only streams have
// got it, or if it would repeat itself.
func (o *Output) printTimeline(m *followedMessage, model *timeline.Message, events []trace.Life) {
	if o.writeErr != nil || !slices.ContainsFunc(model.Stored, hasConsumers) {
		return
	}
	headline := model.Headline()
	if o.opts.JSON {
		o.writeErr = json.NewEncoder(o.opts.Stdout).Encode(followedJSON{m.result.FollowID, headline.Text.String(), events})
		return
	}
	var b strings.Builder
	first := model.Stored[0]
	fmt.Fprintf(&b, "    %s, message %d of %s:", wording.Text(m.result.Subject), first.Seq, wording.Name(first.Stream))
	if o.opts.Tree {
		b.WriteByte('\n')
		_ = timeline.WriteText(&b, []*timeline.Message{model}, "    ") // a Builder does not fail
	} else {
		b.WriteString(" " + wording.QuoteIfUnsafe(strings.TrimSpace(headline.Text.String()+" "+headline.Slowest.String())))
	}
	if b.String() == m.printed {
		return
	}
	m.printed = b.String()
	_, o.writeErr = fmt.Fprintln(o.opts.Stdout, m.printed)
}

func hasConsumers(s *timeline.Stored) bool { return len(s.Consumers)+len(s.Copies)+s.MoreConsumers > 0 }
