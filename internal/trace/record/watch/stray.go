package watch

// A service that responds on a connection in another account looks like one that does not respond. The servers'
// histories have the drop of such a message. [I-41]

import (
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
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
