package stream

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/trace"
)

// tracedPublish holds the trace of a published message until the stream responds to the publisher. inboxItem and
// postCommitEffect refer to it by pointer, so that they stay small for messages that are not traced. [T-39] [D-30]
type tracedPublish struct {
	recorder *trace.Recorder
	event    *trace.JetStreamEvent
	outcome  trace.Outcome
	follow   followRequests

	queued, started time.Time     // when the message entered the inbox, and when the stream began to process it
	commit          *commitTiming // shared by the traced messages that are committed together
}

// commitTiming records when a batch of changes was written and committed. It stays zero if there was nothing to commit.
// The Raft group of a replicated stream fills it in on another goroutine, so the stream may read it only after a
// successful commit.
type commitTiming struct {
	written   time.Time // when this server had written the changes
	committed time.Time // when a majority had them; zero if the stream is not replicated
	majority  trace.ServerNames
}

func (c *commitTiming) set(written, committed time.Time, majority []string) {
	*c = commitTiming{written, committed, trace.JoinServerNames(majority)}
}

// startPublishTrace records that the stream begins to process a traced message.
func (s *Stream) startPublishTrace(t *tracedPublish) {
	if s.nextTiming == nil {
		s.nextTiming = new(commitTiming)
	}
	t.started, t.commit = time.Now(), s.nextTiming
}

// outcome returns the refusal as the outcome of a trace, with the given error text.
func (why *publishRefusal) outcome(text string) trace.Outcome {
	return trace.Outcome{
		Error: text, Drop: events.DropReason(why.err).String(), StreamDetail: trace.StreamDetail{Seq: why.seq, Duplicate: why.err == nil},
	}
}

// fail records in the trace that the message could not be committed. It does nothing if t is nil.
func (t *tracedPublish) fail(text string, why drops.Reason) {
	if t != nil {
		t.outcome.Error = text
		t.outcome.Drop = why.String()
		t.outcome.StreamDetail = trace.StreamDetail{}
	}
}

// finishPublishTrace completes the message's trace. err is the result of the commit that the message waited for.
func (s *Stream) finishPublishTrace(t *tracedPublish, err error) {
	o, c := &t.outcome, t.commit
	o.TurnWait = t.started.Sub(t.queued)
	switch {
	case err != nil:
	case !c.committed.IsZero():
		// The followers write in parallel with the leader, so a majority may have the entry before the leader's own
		// write ends. MajorityWait is then 0.
		if s.Config().Storage == api.FileStorage {
			o.DiskWait = max(c.written.Sub(t.started), 0)
		}
		o.MajorityWait, o.Replicas = max(c.committed.Sub(t.started)-o.DiskWait, 0), c.majority
	case len(s.waitingTurns) > 0:
		// No Raft entry was proposed for this message. Its response waited for earlier entries to be committed, or for
		// a majority to confirm the leader.
		o.MajorityWait = time.Since(t.started)
	case !c.written.IsZero() && s.Config().Storage == api.FileStorage && s.Config().PersistMode != api.AsyncPersist:
		o.DiskWait = c.written.Sub(t.started)
	}
	t.event.Complete(*o)
	s.publisher.FinishTrace(t.recorder)
	isStored := err == nil && o.Error == "" && o.Seq != 0 && !o.Duplicate && !o.NoInterest
	if isStored && len(t.follow.list) > 0 && s.IsLeader() {
		s.followed.start(o.Seq, o.Subject, t.follow.list)
	}
}
