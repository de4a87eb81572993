package stream

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/trace"
)

// A publish may be on its way to several servers, and only one may store it. A stream therefore ignores whatever was
// sent before it became the receiver of its subjects on this server: an earlier leader, or an earlier stream, may have
// stored that. An earlier leader that gets a later publish can no longer commit it. Acknowledgements and pull requests
// are treated like publishes. See core.Fence for the mechanism. [JC-120]

// Fence makes the stream ignore the messages that other servers have sent so far over the links of a scope. Call it
// before the stream subscribes. Any goroutine may call it.
func (s *Stream) Fence(scope core.FenceScope) { s.RaiseFence(s.Env.Account.SetFence(scope)) }

// RaiseFence is like Fence, for a fence that was set earlier.
func (s *Stream) RaiseFence(f core.Fence) { s.entrance.intake.Raise(f) }

// DropQueuedPublishes drops the publishes in the inbox, because they arrived for an earlier term. Call it on the
// stream's goroutine.
func (sm *StateMachine) DropQueuedPublishes() {
	s, b := sm.stream, sm.stream.inbox
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.items {
		if it := &b.items[i]; it.kind == itemPublish {
			publish := *it
			it.kind, it.call = itemCall, func() {
				if publish.traced != nil {
					s.startPublishTrace(publish.traced)
				}
				s.dropForLackOfLeader(&publish)
			}
		}
	}
}

// dropForLackOfLeader drops a publish that this replica must not store. The client retries.
func (s *Stream) dropForLackOfLeader(it *inboxItem) {
	p := incomingMessage{subject: it.subject, header: it.header, item: it}
	if it.traced == nil || !it.traced.recorder.Only() {
		s.reportDropOf(&p, &event.Drop{Reason: drops.StreamNoLeader})
	}
	s.queueTraceOutcome(&p, trace.Outcome{Error: ErrNotLeader.Error(), Drop: drops.StreamNoLeader.String()})
}

// subscribeToGainedSubjects subscribes to the configured subjects that overlap none of the subscriptions in old.
// Another stream may have had such a subject, so it gets fences of its own. Those of the whole stream would drop the
// publishes that are under way to its other subjects.
func (s *Stream) subscribeToGainedSubjects(old []*core.Subscription) (subs []*core.Subscription, err error) {
	var gained *core.Intake
	e := s.entrance
	for _, subj := range s.Config().Subjects {
		if slices.ContainsFunc(old, func(sub *core.Subscription) bool { return subject.Overlaps(subj, sub.Subject()) }) {
			continue
		}
		if gained == nil {
			gained = new(core.Intake)
			gained.Raise(s.Env.Account.SetFence(core.ClusterScope))
			gained.Raise(s.Env.Account.SetFence(core.GatewayScope))
		}
		sub, err := s.Env.Account.AddStreamHandler(s.Name, subj, func(p *core.Publisher, sub *core.Subscription, m *core.Msg) bool {
			return !gained.IsLate(p, m) && e.admitPublish(p, sub, m)
		})
		if err != nil {
			return subs, err
		}
		subs = append(subs, sub)
	}
	return subs, nil
}
