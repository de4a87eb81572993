package simulation

// This file applies the remedies of the notes about messages that a consumer misses or repeats. [I-15] [I-17]

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

func (s *scene) updateStream(setting string, value any) {
	s.stream[setting] = value
	s.callAPI("STREAM.UPDATE.S", s.stream)
}

// Each case loses or repeats some of three jobs, which its act publishes. After the remedy, the same act has each
// handled once.
var noteCases = map[string]struct {
	stream, consumer object
	act              func(s *scene, isCorrected bool) // by default, the jobs wait for a minute
	kind             api.NoteKind
	remedy           string
	apply            func(*scene)
}{
	"max_msgs": {
		stream: object{"max_msgs": 1}, kind: api.NoteRemoved, remedy: "Let the consumer catch up sooner, or raise the limit. With discard: new",
		apply: func(s *scene) { s.updateStream("max_msgs", 9) },
	},
	"max_msgs_per_subject": {
		stream: object{"max_msgs_per_subject": 1}, kind: api.NoteRemoved, remedy: "have replaced it. Raise max_msgs_per_subject",
		apply: func(s *scene) { s.updateStream("max_msgs_per_subject", 9) },
	},
	"max_age": {
		stream: object{"max_age": time.Second}, kind: api.NoteRemoved, remedy: "or raise max_age",
		apply: func(s *scene) { s.updateStream("max_age", time.Hour) },
	},
	"no interest": {
		stream: object{"retention": "interest"}, consumer: object{"filter_subject": "s.other"}, kind: api.NoteNoInterest, remedy: "and check its filter",
		apply: func(s *scene) { s.update(object{"filter_subject": "s.new"}) },
	},
	"filter outside the stream": {
		stream: object{"retention": "interest"}, consumer: object{"filter_subject": "t.new"}, kind: api.NoteFilter,
		remedy: "Correct the consumer's filter, or add the subject",
		apply:  func(s *scene) { s.update(object{"filter_subject": "s.new"}) },
	},
	"reused id": {
		kind: api.NoteDuplicates, remedy: "give it another Nats-Msg-Id",
		act: func(s *scene, isCorrected bool) {
			for _, job := range []string{"a", "b", "c"} {
				m := &nats.Msg{Subject: s.subject, Header: nats.Header{"Nats-Msg-Id": {"id"}}, Data: []byte(job)}
				if isCorrected {
					m.Header.Set("Nats-Msg-Id", job)
				}
				testutil.Must(s.nc.RequestMsg(m, requestTimeout))
			}
		},
	},
	"full for a while": {
		stream: object{"retention": "workqueue", "max_msgs": 1, "discard": "new"}, kind: api.NoteRefused, remedy: "For larger bursts, raise the limit",
		act: func(s *scene, isCorrected bool) {
			for range 3 {
				testutil.Must(s.nc.Request(s.subject, []byte("job"), requestTimeout))
			}
			s.run(time.Second)
			if !isCorrected {
				s.publish(1)
			}
		},
		apply: func(s *scene) { s.updateStream("max_msgs", 9) },
	},
	"full until purged": {
		stream: object{"max_msgs": 1, "discard": "new"}, kind: api.NoteRefused, remedy: "If it happens again: Raise the limit",
		act: func(s *scene, isCorrected bool) {
			for range 3 {
				testutil.Must(s.nc.Request(s.subject, []byte("job"), requestTimeout))
			}
			if !isCorrected {
				s.callAPI("STREAM.PURGE.S", nil)
			}
		},
		apply: func(s *scene) { s.updateStream("max_msgs", 9) },
	},
	"memory storage": {
		stream: object{"storage": "memory"}, kind: api.NoteMemory, remedy: "use file storage",
		act: func(s *scene, _ bool) {
			s.publish(3)
			s.restart()
			s.callAPI("STREAM.CREATE.S", s.stream)
			s.update(nil)
		},
		apply: func(s *scene) {
			s.callAPI("STREAM.DELETE.S", nil)
			s.stream["storage"] = "file"
			s.callAPI("STREAM.CREATE.S", s.stream)
			s.update(nil)
		},
	},
	"deleted at each start": {
		consumer: object{"deliver_policy": "new"}, kind: api.NoteRecreated, remedy: "create or update it without deleting it",
		act: func(s *scene, isCorrected bool) {
			s.publish(3)
			if !isCorrected {
				s.callAPI("CONSUMER.DELETE.S.c", nil)
			}
			s.update(nil)
		},
	},
	"inactive_threshold": {
		consumer: object{"deliver_policy": "new", "inactive_threshold": 30 * time.Second}, kind: api.NoteRecreated, remedy: "or with a longer one",
		act: func(s *scene, _ bool) {
			s.publish(3)
			time.Sleep(time.Minute)
			s.update(nil)
		},
		apply: func(s *scene) { s.update(object{"inactive_threshold": time.Hour}) },
	},
	"replay": {
		consumer: object{"replay_policy": "original"}, kind: api.NotePaced, remedy: "with replay_policy instant",
		act: func(s *scene, isCorrected bool) {
			if isCorrected {
				s.createAgain(object{"replay_policy": "instant"})
				return
			}
			for range 3 {
				s.publish(1)
				time.Sleep(time.Minute)
			}
			s.createAgain(nil)
			s.request = `{"batch":1,"expires":5000000000}`
		},
	},
	"terminated": {
		kind: api.NoteTerminated,
		act: func(s *scene, isCorrected bool) {
			s.publish(3)
			if !isCorrected {
				s.alwaysReply("+TERM")
			}
			s.run(time.Second)
			s.answer = s.ack
		},
		apply: func(s *scene) {
			s.expectDrop(drops.Terminated, "has terminated the message. If it is still wanted and stored, have it delivered again")
			s.retryFailed(3)
		},
	},
	"max_deliver": {
		consumer: object{"max_deliver": 1}, kind: api.NoteGivenUp, remedy: "Find out why the client fails on them",
		act: func(s *scene, _ bool) {
			s.publish(3)
			s.alwaysReply("-NAK")
			s.run(time.Second)
			s.answer = s.ack
		},
		apply: func(s *scene) {
			s.expectDrop(drops.MaxDeliveries, "A higher max_deliver helps only later messages")
			s.retryFailed(3)
			s.update(object{"max_deliver": 2})
		},
	},
}

func TestRemediesOfNotesWork(t *testing.T) {
	for name, c := range noteCases {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, c.stream, c.consumer)
				countHandled := func(isCorrected bool) int {
					s.numAcked = 0
					if c.act != nil {
						c.act(s, isCorrected)
					} else {
						s.publish(3)
						time.Sleep(time.Minute)
					}
					s.run(3 * time.Second)
					return s.numAcked
				}
				if countHandled(false) == 3 {
					t.Fatal("each job is handled")
				}
				s.expectNote(c.kind, c.remedy)
				if c.apply != nil {
					c.apply(s)
				}
				if got := countHandled(true); got != 3 {
					t.Errorf("after the remedy, %d of 3 jobs are handled", got)
				}
				s.expectFlow()
			})
		})
	}
}

// visit publishes a job a second for the given time, and then lets the worker drain the consumer.
func (s *scene) visit(after time.Duration) {
	for range after / time.Second {
		s.publish(1)
		time.Sleep(time.Second)
	}
	s.request = `{"batch":1000,"no_wait":true}`
	s.run(time.Second)
}

func TestRemedyForAbandonedBatchWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, object{"allow_atomic": true}, nil)
		send := func(seq, commit string) {
			header := nats.Header{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {seq}}
			if commit != "" {
				header.Set("Nats-Batch-Commit", commit)
			}
			testutil.Must(s.nc.RequestMsg(&nats.Msg{Subject: s.subject, Header: header, Data: []byte("job")}, requestTimeout))
		}
		send("1", "")
		s.run(time.Minute)
		s.expectDrop(drops.BatchAbandoned, "Send the whole batch again")
		send("1", "")
		send("2", "1")
		s.run(time.Second)
		if s.numAcked != 2 {
			t.Errorf("%d of 2 jobs are handled", s.numAcked)
		}
	})
}

func TestLossesEndWhenCaughtUp(t *testing.T) {
	for name, c := range map[string]struct {
		stream  object
		between time.Duration // in which the worker keeps up
	}{
		"outages far apart": {object{"max_age": 10 * time.Second}, 3 * time.Minute},
		"replaced values":   {object{"max_msgs_per_subject": 5}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, c.stream, nil)
				for range 3 {
					s.visit(30 * time.Second)
					if s.expectNote(api.NoteRemoved).Problem {
						t.Fatalf("just after a visit: %+v", s.ask().ConsumerSummary)
					}
					s.run(c.between)
				}
			})
		})
	}
}
