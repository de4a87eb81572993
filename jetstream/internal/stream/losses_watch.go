package stream

// What a purge or a delete removes is no drop. But a consumer that had yet to handle it has lost it, so a watch for
// failures is told. [D-23]

import (
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

func isOnRequest(cause store.RemovalCause) bool {
	return cause == store.CausePurge || cause == store.CauseDelete
}

// mayBeShown reports whether m was removed on request, and a watch may match it.
func (rm *remover) mayBeShown(m *store.RemovedMessage) bool {
	return isOnRequest(m.Cause) && len(m.Subject) > 0 && rm.stream.Env.Account.MayBeWatched(m.Subject)
}

// showLoss tells the watches that the named consumer has lost m. The name is empty for a job that had no consumer.
func (rm *remover) showLoss(m *store.RemovedMessage, name string) {
	if !rm.mayBeShown(m) {
		return
	}
	s := rm.stream
	x := drops.Record{Subject: string(m.Subject), Stream: s.Name, Seq: m.Seq, Consumer: name, RemovedBy: apiRemovalCauses[m.Cause]}
	x.SetIDs(m.Header)
	s.Env.Account.ShowRemoval(x, x.Subject)
}

// showLostSpans is showLoss for a purge that does not list its messages. It names the first consumer in rm.unhandled
// that is known to have lost some.
func (rm *remover) showLostSpans(spans []store.RemovedSpan) {
	s := rm.stream
	x := drops.Record{Stream: s.Name, RemovedBy: api.RemovedByPurge}
	add := func(name string, bounds store.SeqRange) {
		for i := range spans {
			lastSeq, n := countWithin(&spans[i].SeqSpan, bounds)
			if n > 0 && spans[i].Cause == store.CausePurge {
				x.Consumer = name
				x.Seq = max(x.Seq, lastSeq)
				x.Messages += int64(n)
			}
		}
	}
	for _, e := range rm.unhandled.entries {
		isSameConsumer := x.Messages == 0 || x.Consumer == e.Name
		if isSameConsumer && e.State != api.UnhandledIfMatching && rm.countsAsLoss(store.CausePurge, e.Name) {
			add(e.Name, e.SeqRange)
		}
	}
	if len(s.consumers) == 0 && s.isJobQueue() {
		add("", store.SeqRange{Last: s.Messages.State().LastSeq})
	}
	if x.Messages == 0 {
		return
	}
	if c := s.Config(); c.Mirror == nil && len(c.Sources) == 0 && c.SubjectTransform == nil {
		s.Env.Account.ShowRemoval(x, c.Subjects...)
	} else {
		s.Env.Account.ShowRemoval(x, ">")
	}
}
