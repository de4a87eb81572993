package stream

import (
	"bytes"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
)

// A replicated stream holds back outgoing messages until the changes they depend on are committed, because a new
// leader might not have those changes. An unreplicated stream sends most messages at once; only its replies wait for
// the commit.

// isReplicated reports whether the stream commits its changes through a Raft group.
func (s *Stream) isReplicated() bool {
	_, alone := s.log.(localLog)
	return !alone
}

// hasUncommittedChanges reports whether the stream has changes that are not committed yet.
func (s *Stream) hasUncommittedChanges() bool {
	return s.isReplicated() && (s.hasStagedChanges || len(s.metadataChanges) > 0 || s.committed < s.index || s.ingester.hasUnappended())
}

// SendWithIntent implements source.Stream. It publishes a message at once, and reports whether a subscriber received
// it.
func (s *Stream) SendWithIntent(intent core.PublishIntent, subj, reply, header, payload []byte) bool {
	return s.publisher.PublishWithIntent(intent, s.Env.Account, subj, reply, header, payload)
}

// outputIntent returns the intent of the stream's responses; see core.IntentOfStream.
func (s *Stream) outputIntent() core.PublishIntent { return core.IntentOfStream(s.Name) }

// SendNow publishes a message on subj at once. If shownSubj is not nil, subscribers see it as the message's subject.
func (s *Stream) SendNow(subj, reply, shownSubj, header, payload []byte) bool {
	return s.sendNowWithIntent(s.outputIntent(), subj, reply, shownSubj, header, payload)
}

func (s *Stream) sendNowWithIntent(intent core.PublishIntent, subj, reply, shownSubj, header, payload []byte) bool {
	return s.publisher.PublishForStream(intent, s.Env.Account, subj, reply, shownSubj, header, payload)
}

// Send implements consumer.Stream. On a replicated stream, the message is sent after any output that is still waiting
// for a commit.
func (s *Stream) Send(subj, reply, shownSubj, header, payload []byte) bool {
	if !s.isReplicated() || len(s.effects)+len(s.waitingTurns) == 0 {
		return s.SendNow(subj, reply, shownSubj, header, payload)
	}
	return s.sendAfterCommit(s.outputIntent(), subj, reply, shownSubj, header, payload)
}

// Deliver implements consumer.Stream. needsCommit is true for a delivery that counts against max_deliver. Such a
// delivery is sent only after it is committed, so that a new leader cannot exceed max_deliver.
func (s *Stream) Deliver(needsCommit bool, subj, reply, shownSubj, header, payload []byte) bool {
	return s.deliverWithIntent(s.outputIntent(), needsCommit, subj, reply, shownSubj, header, payload)
}

// Push implements consumer.Stream.
func (s *Stream) Push(needsCommit bool, subj, reply, shownSubj, header, payload []byte) bool {
	return s.deliverWithIntent(s.outputIntent().ForConfiguredSubject(), needsCommit, subj, reply, shownSubj, header, payload)
}

func (s *Stream) deliverWithIntent(intent core.PublishIntent, needsCommit bool, subj, reply, shownSubj, header, payload []byte) bool {
	if s.holdsDelivery(needsCommit) {
		return s.sendAfterCommit(intent, subj, reply, shownSubj, header, payload)
	}
	if s.sendNowWithIntent(intent, subj, reply, shownSubj, header, payload) {
		return true
	}
	s.reportReceiverOf(heldDelivery{})
	return false
}

// holdsDelivery reports whether a delivery waits for the next commit.
func (s *Stream) holdsDelivery(needsCommit bool) bool {
	return needsCommit && s.isReplicated() && !s.redeliversInOrder()
}

// heldDelivery identifies the delivery that an outgoingMessage is. It is zero for other messages.
type heldDelivery struct {
	consumer *consumer.Consumer
	consumer.Sending
}

// ReportReceiver implements consumer.Stream.
func (s *Stream) ReportReceiver(needsCommit bool, c *consumer.Consumer, sending consumer.Sending) {
	d := heldDelivery{c, sending}
	if s.holdsDelivery(needsCommit) {
		d.Message = s.copyIfTraced(d.Message)
		s.effects[len(s.effects)-1].message.delivery = d
	} else {
		s.reportReceiverOf(d)
	}
}

// reportReceiverOf tells the consumer of d, if there is one, who has received the message that was published last.
func (s *Stream) reportReceiverOf(d heldDelivery) {
	sub := s.publisher.TakeReceiver(s.Env.Account)
	if d.consumer != nil {
		d.consumer.RecordSent(d.Sending, sub, s.readSendTime())
	}
}

// readSendTime returns the stream's time for the deliveries that are sent together. The time of the turn is from before
// the commit, whose sync or replication would then count against the client. [I-90]
func (s *Stream) readSendTime() int64 {
	if s.sendTime == 0 {
		s.sendTime = s.clock.StreamTimeAt(mono.Now())
	}
	return s.sendTime
}

// sendAfterCommit queues a message to be published after the stream's next commit. If the subject has no subscribers
// now, it queues nothing and returns false.
func (s *Stream) sendAfterCommit(intent core.PublishIntent, subj, reply, shownSubj, header, payload []byte) bool {
	if !s.Env.Account.HasInterest(subj) {
		return false
	}
	m := &outgoingMessage{bytes.Clone(subj), bytes.Clone(reply), bytes.Clone(shownSubj), bytes.Clone(header), bufpool.Intern(payload), intent, heldDelivery{}}
	s.effects = append(s.effects, postCommitEffect{kind: effectMessage, message: m})
	return true
}

// PublishAdvisory publishes an advisory. Call it on the stream's goroutine.
func (s *Stream) PublishAdvisory(subj, typ string, body func(events.Advisory) any) {
	publish := func(err error) {
		if err != nil {
			return
		}
		if err := events.Publish(s.publisher, s.Env.Account, s.Env.Domain, subj, typ, body); err != nil {
			s.Env.Log.Errorf("JetStream event %s: %v", subj, err)
		}
	}
	if s.hasUncommittedChanges() {
		s.effects = append(s.effects, postCommitEffect{fn: publish})
		return
	}
	publish(nil)
}
