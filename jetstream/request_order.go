package jetstream

import (
	"cmp"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// A request reaches its stream through a worker, and perhaps through another server, while a publish goes there
// directly. A publish that overtook a purge or a delete would be acknowledged, and then removed by a request that its
// sender had made before. So the connection's publishes to the affected subjects wait for such a request. [J-14]

// holdLaterPublishes makes the publishes that follow r on p's connection wait until releasePublishes is called.
func (r *request) holdLaterPublishes(p *core.Publisher) {
	acc := r.engine.account(r.accountName)
	if acc == nil || r.conn == nil {
		return
	}
	c := acc.findStreamConfig(r.streamName())
	if c == nil {
		return
	}
	var q api.PurgeRequest
	if r.decodeOptional(&q) != nil || c.SubjectTransform != nil || !subject.Valid(q.Filter) {
		q.Filter = ""
	}
	filter := cmp.Or(q.Filter, ">")
	affects := func(m *core.Msg) bool {
		if m.Account != acc.core { // an import may change the subject
			return !subject.HasPrefix(m.Subject, "$JS.")
		}
		subj := string(m.Subject)
		return c.Captures(subj) && subject.Overlaps(subj, filter)
	}
	done := make(chan struct{})
	r.endHold = sync.OnceFunc(func() { close(done) })
	p.HoldPublishes(core.PublishHold{Affects: affects, Done: done})
}

// releasePublishes ends the effect of holdLaterPublishes, if it had any.
func (r *request) releasePublishes() {
	if r.endHold != nil {
		r.endHold()
	}
}
