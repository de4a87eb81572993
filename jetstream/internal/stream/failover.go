package stream

import (
	"math"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/failover"
)

// This file is about the pull requests and acknowledgements that were lost with another server. Its functions run on
// the stream's goroutine, unless they say otherwise.

func (s *Stream) newStrayPulls() *consumer.StrayPulls {
	if !s.Env.Clustered {
		return nil
	}
	return consumer.NewStrayPulls(&s.consumerEnv, func(rest pullmsg.Rest) {
		for _, c := range s.consumers {
			rest = c.TakePulls(rest)
		}
		s.reportLostPull(rest)
	})
}

// WatchRecentPulls is called when a server is lost; see consumer.StrayPulls.WatchRecent. Any goroutine may call it.
func (s *Stream) WatchRecentPulls() {
	s.Enqueue(func() {
		if s.IsLeader() {
			s.consumerEnv.Strays.WatchRecent()
		}
	})
}

// ReportLostPull tells the client's server of a pull request that was waiting at an earlier leader, at once or when the
// client has reconnected. [JC-145]
func (s *Stream) ReportLostPull(rest pullmsg.Rest) {
	hasInterest := s.Env.Account.HasInterest(rest.Reply)
	if hasInterest {
		s.reportLostPull(rest)
	}
	if !s.IsLeader() {
		return
	}
	if hasInterest {
		s.consumerEnv.Strays.AddSent(rest)
	} else {
		s.consumerEnv.Strays.Add(rest)
	}
}

func (s *Stream) reportLostPull(rest pullmsg.Rest) {
	if rest.Subject == "" {
		s.SendNow(rest.Reply, nil, nil, leadershipChangeHeader, nil)
	} else {
		s.publisher.PublishPullRest(s.outputIntent(), s.Env.Account, leadershipChangeHeader, &rest)
	}
}

// CountRequestedMessages returns, for each inbox, how many messages its waiting pull requests still ask for. [JC-143]
func (s *Stream) CountRequestedMessages(inboxes [][]byte) []int64 {
	if len(inboxes) == 0 {
		return nil
	}
	byInbox := make(map[string]int64)
	for _, c := range s.consumers {
		c.EachWaitingPull(func(reply []byte, msgsLeft int) {
			byInbox[string(core.TrimGatewayPrefix(reply))] += min(int64(msgsLeft), math.MaxUint32+1)
		})
	}
	counts := make([]int64, len(inboxes))
	for i, inbox := range inboxes {
		counts[i] = byInbox[string(inbox)]
	}
	return counts
}

// RecoverAcks handles those of the acknowledgements that an earlier leader has lost. [JC-147]
func (s *Stream) RecoverAcks(acks []failover.Ack) {
	for _, ack := range acks {
		_, name := failover.ParseConsumerSubject(ack.Subject)
		if c := s.consumers[string(name)]; c != nil {
			c.AckIfPending(ack.Subject)
		}
	}
}
