package simulation

// This file has the states in which the obvious advice would lose data, or blame the wrong thing. [I-12] [I-15] [I-17]

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

func TestSchedulesNeedNoConsumer(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{"retention": "workqueue", "allow_msg_schedules": true}, object{"filter_subject": "s.new"})
		at := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		header := nats.Header{"Nats-Schedule": {"@at " + at}, "Nats-Schedule-Target": {"s.new"}}
		testutil.Must(s.nc.RequestMsg(&nats.Msg{Subject: "s.new.1", Header: header, Data: []byte("job")}, requestTimeout))
		if x := s.expect(api.CauseHealthy); len(x.Notes) > 0 {
			t.Errorf("with only a schedule: %+v", x.Notes)
		}
		s.node.publish("s.other", 1, 1)
		s.expectNote(api.NoteUnclaimed, "has 1 message", "Keep the subjects of schedules")
		other := object{"durable_name": "d", "ack_policy": "explicit", "filter_subject": "s.other"}
		s.callAPI("CONSUMER.CREATE.S.d", object{"stream_name": "S", "config": other})
		s.run(time.Minute + 2*time.Second)
		if s.numAcked != 1 {
			t.Errorf("the scheduled job was handled %d times", s.numAcked)
		}
	})
}

func TestBackPressureIsNoProblem(t *testing.T) {
	for _, retention := range []string{"workqueue", "interest"} {
		inBubble(t, func(t *testing.T) {
			n := newSystem(t, singleServer).nodes[0]
			s := newScene(n, n, object{"retention": retention, "max_msgs": 2, "discard": "new"}, nil)
			s.publish(2)
			s.expectRefusal()
			s.expectNote(api.NoteRefused, "That is back pressure", "Let the publishers retry")
			if x := s.ask(); !x.IsWell() {
				t.Errorf("%s: %+v", retention, x.ConsumerSummary)
			}
			time.Sleep(2 * time.Minute)
			s.expect(api.CauseNoClient)
			s.expectFlow()
		})
	}
}

func TestBackPressureOnSourceIsNoProblem(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		n.createLedStream("O", object{"subjects": []string{"o"}})
		s := newScene(n, n, object{"retention": "workqueue", "max_msgs": 1, "discard": "new", "sources": []object{{"name": "O"}}}, nil)
		n.publish("o", 3, 1)
		time.Sleep(3 * time.Second)
		hasProblem := func() bool {
			var page api.StreamExplainResponse
			n.explain("S", &page)
			notes := page.Sources[0].Notes
			return notes[slices.IndexFunc(notes, func(n api.Note) bool { return n.Kind == api.NoteBlocked })].Problem
		}
		if hasProblem() {
			t.Error("it is a problem although a consumer makes room")
		}
		s.callAPI("CONSUMER.DELETE.S.c", nil)
		if !hasProblem() {
			t.Error("it is no problem although nobody makes room")
		}
	})
}

func TestExportWithSingleResponseIsNamed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		corrected := fillTemplate(hubTemplate, "@IMPORT", `{service: {account: APP, subject: "$JS.ACK.>"}}`)
		n := newSystem(t, strings.Replace(corrected, ", response_type: stream", "", 1)).nodes[0]
		s := newScene(n, n, nil, nil)
		s.startWorker(n, "guest", nil)
		s.jobsPerSecond = 2
		s.run(3 * time.Second)
		s.expectNote(api.NotePaced, "allows a single response")
		s.expectAfter(api.CauseHealthy)
		s.expectAfter(api.CauseFallingBehind, "Set response_type: stream in that export")
		n.reload(corrected)
		s.expectFlow()
	})
}

func TestUnknownBottleneckHasNoRemedy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, singleServer).nodes[0]
		s := newScene(n, n, nil, object{"metadata": stuckAfter("10s")})
		for range 60 {
			s.publish(2)
			sub := testutil.Must(s.nc.SubscribeSync(nats.NewInbox()))
			if err := sub.AutoUnsubscribe(1); err != nil {
				t.Fatal(err)
			}
			if err := s.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.c", sub.Subject, []byte("50")); err != nil {
				t.Fatal(err)
			}
			s.ack(testutil.Must(sub.NextMsg(requestTimeout)))
			time.Sleep(time.Second)
		}
		if x := s.expect(api.CauseFallingBehind, "lost its subscriber in the middle of the batch"); x.Remedy != "" {
			t.Errorf("the remedy is %q", x.Remedy)
		}
	})
}

func TestKillMakesNoCauseHealthy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, fillTemplate(hubTemplate, "@WORKER", denying("publish", "$JS.ACK.>"))).nodes[0]
		s := newScene(n, n, nil, nil)
		s.startWorker(n, "worker", nil)
		s.publish(1)
		s.run(time.Second)
		s.expect(api.CauseAckDenied)
		n.kill()
		n.start()
		s.startWorker(n, "worker", nil)
		for range 40 {
			if x := s.ask(); x.Cause != api.CauseAckDenied && (x.Cause != api.CauseUnknown || x.Remedy != "") {
				t.Fatalf("after the kill: %+v", x.ConsumerSummary)
			}
			s.run(time.Second)
		}
		s.expect(api.CauseAckDenied)
	})
}
