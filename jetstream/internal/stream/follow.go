package stream

// A leader follows a traced message from its commit until its consumers have finished with it. All that it knows is in
// its memory, so the stored message is the same as without a trace, and following ends with the leadership. [D-40]

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// Limits on the messages that are followed at once. A new one takes the place of the stream's oldest. [D-41]
const (
	maxFollowedInStream  = 2048
	maxFollowedInAccount = 8192 // on one server
)

// followCheckInterval is how often a stream looks for what no event tells it, such as a deleted consumer.
const followCheckInterval = trace.FollowHeartbeat / 4

// messageFollower has the messages that a stream follows.
type messageFollower struct {
	stream   *Stream
	messages []*followedMessage // sorted by sequence
	changed  []*followedMessage // those that may be finished at the end of the turn
	feeds    map[events.Destination]*events.Feed
	timer    clock.Timer
}

// followedMessage is a message, with those who read its events and the consumers that it matches.
type followedMessage struct {
	seq       uint64
	subject   string
	readers   []followReader
	consumers []followedConsumer
	// isOverdue is set if the last check has found the message finished, but without the names of all its clients.
	isOverdue bool
	// awaitsFiring is set for a schedule that fires once, until it has.
	awaitsFiring bool
	// isJob is set in a work queue, where a message without a consumer waits for one, and can still be lost.
	isJob bool
	// isRemoved is set if the stream has removed the message before it was finished.
	isRemoved bool
}

// followReader is a followRequest that has been accepted.
type followReader struct {
	feed     *events.Feed
	id       string
	deadline int64 // on the timeline Real
}

// followedConsumer is what one consumer has done with a followed message.
type followedConsumer struct {
	trace.LifeConsumer
	deliveries uint64
	unnamed    []uint64 // the latest deliveries whose client has not been reported
	isFinished bool
	// mayAckLate is set from a timeout until a client settles the message, which it can do after max_deliver too.
	mayAckLate bool
}

// start begins to follow the message at seq, which has just been committed.
func (f *messageFollower) start(seq uint64, subj string, requests []followRequest) {
	s := f.stream
	m := &followedMessage{seq: seq, subject: subj, awaitsFiring: s.scheduler.firesOnce(subj, seq)}
	if f.find(seq) != nil || !f.addReaders(m, requests) {
		return
	}
	if len(f.messages) > 0 && f.isFull() {
		f.end(f.messages[0], trace.FollowMessageLimit)
	}
	isRefused := f.isFull() // by the other streams of the account
	f.add(m)
	err := s.Messages.Load(seq, &s.scratch)
	isRemoved := err != nil && store.ReadFailure(err) == nil // a later message of the same commit may have replaced it
	matches := f.listMatches(m, isRemoved)
	m.isJob = matches.IsWorkQueue && !m.awaitsFiring
	for _, c := range matches.Consumers {
		m.consumers = append(m.consumers, followedConsumer{LifeConsumer: c})
	}
	f.publish(m, trace.Life{Type: lifeTypes[event.Stored], Matches: matches})
	switch {
	case isRemoved:
		f.endRemoved(m, string(api.RemovedByUnknown))
	case isRefused && !m.isFinished():
		f.end(m, trace.FollowMessageLimit)
	default:
		f.changed = append(f.changed, m)
	}
}

func (f *messageFollower) isFull() bool {
	return len(f.messages) >= maxFollowedInStream || f.stream.Env.NumFollowed.Load() >= maxFollowedInAccount
}

// addReaders accepts the requests whose destinations have a subscriber, and reports whether there is one.
func (f *messageFollower) addReaders(m *followedMessage, requests []followRequest) bool {
	s := f.stream
	for _, r := range requests {
		if !s.lifecyclePublisher().HasReader(r.dest) {
			continue
		}
		if f.feeds == nil {
			f.feeds = make(map[events.Destination]*events.Feed)
		}
		if f.feeds[r.dest] == nil {
			f.feeds[r.dest] = events.NewFeed(r.dest)
		}
		feed := f.feeds[r.dest]
		feed.NumMessages++
		m.readers = append(m.readers, followReader{feed, r.id, s.clock.ReadRealTime() + int64(r.duration)})
	}
	return len(m.readers) > 0
}

func (f *messageFollower) add(m *followedMessage) {
	s := f.stream
	f.messages = slices.Insert(f.messages, f.search(m.seq), m)
	s.Env.NumFollowed.Add(1)
	if !f.timer.IsSet() {
		f.timer.Fire = f.check
		s.clock.Real.SetTimer(&f.timer, s.clock.ReadRealTime()+int64(followCheckInterval))
	}
}

// listMatches returns the consumers that are to get m.
func (f *messageFollower) listMatches(m *followedMessage, isRemoved bool) *trace.LifeMatches {
	s, subj := f.stream, []byte(m.subject)
	var list []*consumer.Consumer
	for _, c := range s.findMatchingConsumers([]store.Record{{Subject: subj}}) {
		if c.IsAwaiting(m.seq, subj) || (isRemoved && c.MatchesSubject(subj)) {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b *consumer.Consumer) int { return strings.Compare(a.Name(), b.Name()) })
	matches := &trace.LifeMatches{Omitted: max(len(list)-trace.MaxFollowedConsumers, 0), IsWorkQueue: s.Config().Retention == api.WorkQueueRetention}
	for _, c := range list[:len(list)-matches.Omitted] {
		matches.Consumers = append(matches.Consumers, c.Describe())
	}
	return matches
}

// search returns the index of the first message whose sequence is at least seq.
func (f *messageFollower) search(seq uint64) int {
	i, _ := slices.BinarySearchFunc(f.messages, seq, func(m *followedMessage, seq uint64) int { return cmp.Compare(m.seq, seq) })
	return i
}

// find returns the message at seq, or nil if it is not followed.
func (f *messageFollower) find(seq uint64) *followedMessage {
	if n := len(f.messages); n == 0 || seq > f.messages[n-1].seq {
		return nil
	}
	if m := f.messages[f.search(seq)]; m.seq == seq {
		return m
	}
	return nil
}

// IsFollowing implements consumer.Stream.
func (s *Stream) IsFollowing(seq uint64) bool { return s.followed.find(seq) != nil }

// isFollowingForPublisher reports whether the events of the message at seq go to its own trace destination.
func (f *messageFollower) isFollowingForPublisher(seq uint64) bool {
	m := f.find(seq)
	return m != nil && slices.ContainsFunc(m.readers, func(r followReader) bool { return !r.feed.IsWatch })
}

// publish sends an event of m to all its readers.
func (f *messageFollower) publish(m *followedMessage, l trace.Life) {
	l.Time = clock.UnixTime(f.stream.clock.ReadStreamTime())
	for _, r := range m.readers {
		f.publishTo(r, m, l)
	}
}

func (f *messageFollower) publishTo(r followReader, m *followedMessage, l trace.Life) {
	l.Seq, l.Subject = m.seq, m.subject
	l.FollowID = r.id
	r.feed.SentAt = f.stream.clock.Real.Now()
	f.stream.lifecyclePublisher().PublishToFeed(r.feed, l)
}

// isFinished reports whether all consumers have finished with the message.
func (m *followedMessage) isFinished() bool {
	awaitsConsumer := m.isJob && len(m.consumers) == 0
	return !m.awaitsFiring && !awaitsConsumer && !slices.ContainsFunc(m.consumers, func(c followedConsumer) bool { return !c.isFinished })
}

// awaitsClient reports whether a client's name may still arrive. Its server sends it, and a fast answer overtakes it.
func (m *followedMessage) awaitsClient() bool {
	return !m.isOverdue && slices.ContainsFunc(m.consumers, func(c followedConsumer) bool { return len(c.unnamed) > 0 })
}

// isSettled reports whether all consumers have finished with the message, and no late acknowledgement can change how.
func (m *followedMessage) isSettled() bool {
	return m.isFinished() && !slices.ContainsFunc(m.consumers, func(c followedConsumer) bool { return c.mayAckLate })
}

// endFinished ends the messages that have been finished in this turn. Until its end, they may have further events.
func (f *messageFollower) endFinished() {
	for _, m := range f.changed {
		if m.isSettled() && !m.awaitsClient() {
			f.end(m, trace.FollowDone)
		}
	}
	f.changed = nil
}

// end stops following m, and tells its readers why.
func (f *messageFollower) end(m *followedMessage, reason string) {
	if m.isFinished() {
		reason = trace.FollowDone
	}
	f.endReaders(m, reason, func(followReader) bool { return true })
}

// endReaders stops following m for the readers that isEnding selects.
func (f *messageFollower) endReaders(m *followedMessage, reason string, isEnding func(followReader) bool) {
	s := f.stream
	if len(m.readers) == 0 {
		return
	}
	if m.isRemoved {
		reason = trace.FollowRemoved
	}
	m.readers = slices.DeleteFunc(m.readers, func(r followReader) bool {
		if !isEnding(r) {
			return false
		}
		f.publishTo(r, m, trace.Life{Type: trace.LifeEnd, Time: clock.UnixTime(s.clock.ReadStreamTime()), Reason: reason})
		r.feed.NumMessages--
		return true
	})
	if len(m.readers) > 0 {
		return
	}
	i := f.search(m.seq)
	f.messages = slices.Delete(f.messages, i, i+1)
	s.Env.NumFollowed.Add(-1)
	if len(f.messages) == 0 {
		f.messages = nil
	}
}

// endAll stops following all messages.
func (f *messageFollower) endAll(reason string) {
	for len(f.messages) > 0 {
		f.end(f.messages[len(f.messages)-1], reason)
	}
}

// check applies the time limit, looks at the consumers, and sends heartbeats.
func (f *messageFollower) check(now int64) {
	s, publisher := f.stream, f.stream.lifecyclePublisher()
	unread := make(map[*events.Feed]bool)
	for dest, feed := range f.feeds {
		unread[feed] = !publisher.HasReader(dest)
	}
	f.endFinished()
	for _, m := range slices.Clone(f.messages) {
		f.checkConsumers(m)
		switch {
		case !m.isSettled():
			reason := trace.FollowTimeLimit
			if m.isFinished() {
				reason = trace.FollowDone
			}
			f.endReaders(m, reason, func(r followReader) bool { return r.deadline <= now })
			f.endReaders(m, trace.FollowLost, func(r followReader) bool { return unread[r.feed] })
		case m.awaitsClient():
			m.isOverdue = true
		default:
			f.end(m, trace.FollowDone)
		}
	}
	for dest, feed := range f.feeds {
		switch {
		case feed.NumMessages == 0:
			delete(f.feeds, dest)
		case time.Duration(now-feed.SentAt) >= trace.FollowHeartbeat-followCheckInterval:
			feed.SentAt = now
			publisher.PublishToFeed(feed, trace.Life{Type: trace.LifeHeartbeat, Time: clock.UnixTime(s.clock.Now())})
		}
	}
	if len(f.feeds) > 0 {
		s.clock.Real.SetTimer(&f.timer, now+int64(followCheckInterval))
	}
}
