package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// findState returns the consumer's state for the message at seq.
func (s *scene) findState(seq int) api.ConsumerMessageState {
	s.t.Helper()
	var r api.FindResponse
	m := testutil.Must(s.nc.RequestWithContext(s.t.Context(), "$JS.API.STREAM.FIND.S", fmt.Appendf(nil, `{"seq":%d}`, seq)))
	if json.Unmarshal(m.Data, &r) != nil || len(r.Messages) != 1 || len(r.Messages[0].Consumers) != 1 {
		s.t.Fatalf("find %d: %s", seq, m.Data)
	}
	return r.Messages[0].Consumers[0]
}

// Three jobs are removed while the worker has two of them. Its acknowledgements take back those losses, once each.
// [I-21] [I-33]
func TestAckAfterRemovalIsNoLoss(t *testing.T) {
	wait := func(*scene) { time.Sleep(7 * time.Second) }
	displace := func(s *scene) { s.publish(3) }
	for name, c := range map[string]struct {
		stream object
		remove func(*scene)
	}{
		"max_age":              {object{"max_age": 5 * time.Second}, wait},
		"max_msgs":             {object{"max_msgs": 3}, displace},
		"max_bytes":            {object{"max_bytes": 3500}, displace},
		"max_msgs_per_subject": {object{"max_msgs_per_subject": 3}, displace},
		"ttl":                  {object{"allow_msg_ttl": true}, wait},
		"purge":                {nil, func(s *scene) { s.callAPI("STREAM.PURGE.S", nil) }},
		"delete": {nil, func(s *scene) {
			for seq := range 3 {
				s.callAPI("STREAM.MSG.DELETE.S", object{"seq": seq + 1, "no_erase": true})
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onOneAndThree(t, func(t *testing.T, leader, clients *node) {
				s := newScene(leader, clients, c.stream, object{"ack_wait": 30 * time.Second})
				s.jobBytes = 1000
				job := &nats.Msg{Subject: s.subject, Data: make([]byte, s.jobBytes)}
				if name == "ttl" {
					job.Header = nats.Header{"Nats-TTL": {"5s"}}
				}
				for range 3 {
					testutil.Must(s.nc.RequestMsgWithContext(t.Context(), job))
				}
				s.pull(`{"batch":2}`)
				first, second := <-s.inbox, <-s.inbox
				ack := func(m *nats.Msg) { testutil.Must(s.nc.RequestWithContext(t.Context(), m.Reply, []byte("+ACK"))) }
				c.remove(s)
				s.expectNote(api.NoteRemoved, "2 messages that it had delivered", "check that before publishing again")

				ack(first)
				ack(first)
				s.expectNote(api.NoteRemoved, "1 message that it had delivered")
				if got := s.findState(1); got.State != api.StateAcknowledged || got.Missed {
					t.Errorf("the acknowledged job is %+v", got)
				}
				if got := s.findState(2); got.State != api.StateUnacknowledged || !got.Missed || !hasAll(got.Detail, []string{"may have been handled"}) {
					t.Errorf("the held job is %+v", got)
				}

				ack(second)
				s.expectNote(api.NoteRemoved, "1 message that it had not delivered")
				if notes := slices.DeleteFunc(s.ask().Notes, func(n api.Note) bool { return n.Kind != api.NoteRemoved }); len(notes) != 1 {
					t.Errorf("want only the note about the third job, got %+v", notes)
				}
			})
		})
	}
}

// A limit that has refused a message may have been raised since. [I-15]
func TestEarlierRefusalIsToldAsPast(t *testing.T) {
	onOneAndThree(t, func(t *testing.T, leader, clients *node) {
		s := newScene(leader, clients, object{"max_msgs": 1, "discard": "new"}, nil)
		s.publish(1)
		testutil.Must(s.nc.RequestWithContext(t.Context(), s.subject, nil))
		s.updateStream("max_msgs", 9)
		s.publish(1)
		s.expectNote(api.NoteRefused, "At that time: maximum messages exceeded: the stream's max_msgs is 1", "has stored messages since", "If it happens again")
	})
}
