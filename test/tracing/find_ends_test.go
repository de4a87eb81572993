package tracing_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// findRecords returns what the histories have under an id.
func findRecords(t *testing.T, nc *nats.Conn, id string) []drops.Entry {
	t.Helper()
	var a drops.Answer
	harness.RequestJSON(t, nc, api.Prefix+drops.FindRequest, string(must[[]byte](t)(json.Marshal(drops.Query{ID: id}))), &a)
	return a.Drops
}

// awaitRecord waits for a record with an id, and checks that it is the only one.
func (s *system) awaitRecord(t *testing.T, id string, reason drops.Reason) drops.Entry {
	t.Helper()
	var list []drops.Entry
	harness.WaitUpTo(t, timeout, "a record of "+id, func() bool {
		list = findRecords(t, s.js.Conn(), id)
		return len(list) > 0
	})
	if len(list) != 1 || list[0].Reason != reason.String() {
		t.Fatalf("the records are %+v, want one of %s", list, reason)
	}
	return list[0]
}

// The record of a terminated job outlasts the job, and a kill of the stream's leader. [I-32]
func TestTerminationOutlastsKill(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		s := startSystemWith(t, harness.JetStreamOptions{Size: size, Starter: harness.StartBinary, Config: findAccounts})
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy})
		c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C"})
		s.publish(t, "S.a", "first")
		s.publish(t, "S.a", "job")
		jobs := []jetstream.Msg{next(t, c), next(t, c)}
		leader := 0
		if size > 1 {
			leader = slices.Index([]string{"N0", "N1", "N2"}, must[*jetstream.StreamInfo](t)(stream.Info(t.Context())).Cluster.Leader)
		}
		for _, job := range jobs { // the history pauses after it has written the first
			harness.Request(t, s.js.Conn(), job.Reply(), "+TERM no handler")
		}
		harness.Kill(t, s.servers[leader])
		if size == 1 {
			s.cluster.Start(0)
		}
		s.js = must[jetstream.JetStream](t)(jetstream.New(s.connectWorker(t, "asker", leader+1)))
		if x := s.awaitRecord(t, "job", drops.Terminated); x.Stream != "S" || x.Seq != 2 || x.Consumer != "C" || x.Detail != "" {
			t.Errorf("%d servers: the record is %+v", size, x)
		}
	}
}

// The answer to an old delivery does not undo the acknowledgement of a later one. [I-21]
func TestLateAnswerLeavesMessageDone(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		c := createConsumer(t, s.createStream(t, jetstream.StreamConfig{Name: "S"}), jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour})
		advisories := harness.Subscribe(t, s.js.Conn(), "$JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.>")
		s.publish(t, "S.a", "m")
		old := next(t, c).Reply()
		harness.Request(t, s.js.Conn(), old, "-NAK")
		check(t, next(t, c).DoubleAck(t.Context()))
		for _, answer := range []string{"-NAK", "+TERM"} {
			harness.Request(t, s.js.Conn(), old, answer)
			s.find(t, 0, "m").expect(t, "S:1").expectStates(t, map[string]string{"C": "acknowledged"})
		}
		if list := findRecords(t, s.js.Conn(), "m"); len(list) > 0 {
			t.Errorf("the records are %+v", list)
		}
		harness.Next(t, advisories)
	})
}

// The messages of a batch that is not stored have records. [I-37]
func TestAbandonedBatchIsRecorded(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.createStream(t, jetstream.StreamConfig{Name: "S", AllowAtomicPublish: true})
		send := func(id, batch, seq string, more ...string) {
			m := &nats.Msg{Subject: "S.a", Header: nats.Header{"Nats-Msg-Id": {id}, "Nats-Batch-Id": {batch}, "Nats-Batch-Sequence": {seq}}}
			for pair := range slices.Chunk(more, 2) {
				m.Header.Set(pair[0], pair[1])
			}
			must[*nats.Msg](t)(s.js.Conn().RequestMsg(m, timeout))
		}
		send("before-gap", "a", "1")
		send("after-gap", "a", "3")
		send("staged", "b", "1", "Nats-Expected-Last-Sequence", "9")
		send("commit", "b", "2", "Nats-Batch-Commit", "1")
		for id, reason := range map[string]drops.Reason{
			"before-gap": drops.BatchAbandoned, "after-gap": drops.StreamRefused, "staged": drops.BatchAbandoned, "commit": drops.StreamRefused,
		} {
			s.awaitRecord(t, id, reason)
		}
	})
}

// A copy that a stream discards has a record that names its original. [I-37]
func TestDiscardedCopyIsRecorded(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		s.createStream(t, jetstream.StreamConfig{Name: "A"})
		s.createStream(t, jetstream.StreamConfig{Name: "B"})
		all := s.createStream(t, jetstream.StreamConfig{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "A"}, {Name: "B"}}, Duplicates: time.Minute})
		s.publish(t, "A.a", "m")
		awaitMessages(t, all, 1)
		s.publish(t, "B.a", "other")
		s.publish(t, "B.a", "m")
		if x := s.awaitRecord(t, "m", drops.Duplicate); x.Stream != "ALL" || x.From.Name != "B" || x.OriginSeq != 2 || !x.IsOtherMessage() {
			t.Errorf("the record is %+v", x)
		}
	})
}

// A schedule that has fired is neither purged nor dropped, and leads to the message that it has produced. [I-22]
func TestFiredSchedule(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S", AllowMsgSchedules: true})
		c := createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", FilterSubject: "S.due"})
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "idle"})
		s.publish(t, "S.at", "m", "Nats-Schedule", "@at 2020-01-01T00:00:00Z", "Nats-Schedule-Target", "S.due")
		next(t, c)
		if x := s.awaitRecord(t, "m", drops.ScheduleFired); x.Seq != 1 || x.FiredSeq != 2 || x.IsDrop() {
			t.Errorf("the record is %+v", x)
		}
		s.replaceLeader(t, "S")
		m := s.findSeq(t, 1)
		if m.RemovedBy != api.RemovedByFiring || m.FiredSeq != 2 || m.Consumers[1].Missed {
			t.Errorf("the removal is %+v, and the consumers are %+v", m.Removal, m.Consumers)
		}
	})
}

// A job that a limit removes from a work queue is lost, also if it has no consumer yet. [I-33]
func TestJobWithoutConsumerIsLost(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, s *system) {
		stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy, MaxMsgs: 1})
		s.publish(t, "S.a", "early")
		s.publish(t, "S.a", "unmatched")
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C", FilterSubject: "S.b"})
		s.publish(t, "S.b", "last")
		s.awaitRecord(t, "early", drops.StreamLimits)
		s.awaitRecord(t, "unmatched", drops.StreamLimits)
	})
}
