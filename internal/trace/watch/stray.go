package watch

// A service that responds on a connection in another account looks like one that does not respond. The servers'
// histories have the drop of such a message. [I-41]

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace/link"
)

// StrayQuery returns the search of the histories that finds Response.Stray, or nil unless r is an unanswered request.
func (r *Result) StrayQuery() *drops.Query {
	v := r.Response
	isUnexplained := v != nil && v.Outcome == Unanswered && v.Detail == ""
	if !isUnexplained || !subject.ValidLiteral(v.Reply) {
		return nil
	}
	// A later drop may belong to another request with the same reply subject. The margin is for the servers' clocks.
	return &drops.Query{Subject: v.Reply, Since: r.Time, Until: r.Time.Add(v.Timeout + time.Second), Limit: 1}
}

// DescribeStray returns a space and a sentence about r.Stray, or "". Names from the network are quoted and truncated.
func (r *Response) DescribeStray() string {
	x := r.Stray
	if x == nil {
		return ""
	}
	text := fmt.Sprintf(" A message on the reply subject was dropped in account %.64q at %.64q", x.Account, link.ShortName(x.Server))
	if drops.Explain(x.Reason) != "" {
		text += " (" + x.Reason + ")"
	}
	if x.From != nil && x.From.Name != "" {
		text += fmt.Sprintf(", from %.64q", link.ShortName(x.From.Name))
	}
	if x.From != nil && x.From.User != "" {
		text += fmt.Sprintf(", as user %.64q", x.From.User)
	}
	return text + "."
}
