package finder

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// A refused publish is made up for if a copy shows that the same stream has stored the message. [I-26]
func TestCopyMakesUpForRefusal(t *testing.T) {
	for origin, isLoss := range map[api.CopyOrigin]bool{{Stream: "O", Seq: 2}: false, {Stream: "P"}: true, {Stream: "O", External: true}: true} {
		r := &Result{
			Messages: []*Message{{Found: outcome.Found{FoundMessage: api.FoundMessage{Stream: "B", Seq: 7, ID: "a", CopyOf: &origin}}}},
			Drops:    []drops.Entry{{Reason: "stream_refused", Record: drops.Record{ID: "a", Stream: "O"}}},
		}
		text := FormatResult(r, &Query{ID: "a"}, ConnectFlags{}, testNow)
		if r.HasLoss() != isLoss || strings.Contains(text, "Remedy") != isLoss || strings.Contains(text, "stored as O 2") == isLoss {
			t.Errorf("%+v:\n%s", origin, text)
		}
	}
}

// The end of a consumer also removes the messages of an interest stream.
func TestRemovalIsCalledAcknowledgedOnlyIfKnown(t *testing.T) {
	for _, consumers := range [][]api.ConsumerMessageState{nil, {{State: api.StateAcknowledged}}} {
		m := &Message{Found: outcome.Found{FoundMessage: api.FoundMessage{Removal: &api.Removal{RemovedBy: api.RemovedByAck}, Consumers: consumers}}}
		text := FormatResult(&Result{Messages: []*Message{m}}, &Query{}, ConnectFlags{}, testNow)
		if strings.Contains(text, "(acknowledged)") != (consumers != nil) {
			t.Error(text)
		}
	}
}

// After a rolling restart, one server's history may begin later than a drop that another has.
func TestCoverageIncludesTheDropsShown(t *testing.T) {
	r := &Result{
		Drops:         []drops.Entry{{Reason: "no_interest", Record: drops.Record{Time: testNow.Add(-15 * time.Second)}}},
		DropsSearched: []drops.Coverage{{Since: testNow.Add(-time.Minute)}, {Since: testNow.Add(-3 * time.Second)}},
	}
	const want = "back to 14:40:27 (3s ago), and some of them back to 14:40:15 (15s ago)."
	if text := FormatResult(r, &Query{}, ConnectFlags{}, testNow); !strings.Contains(text, want) {
		t.Error(text)
	}
}

// A namesake of the stream may have made the record, if no domain tells the two apart. [I-23]
func TestRecordOfOtherMessageAtSameSequence(t *testing.T) {
	m := &Message{facts: new(streamFacts)}
	m.FoundMessage = api.FoundMessage{Stream: "Z", Seq: 1, Subject: "a", ID: "x", State: api.MessageStored}
	r := &Result{Messages: []*Message{m}}
	for x, isSame := range map[drops.Record]bool{{ID: "x", Subject: "a"}: true, {}: true, {ID: "y", Subject: "a"}: false, {Subject: "b"}: false} {
		x.Stream, x.Seq = "Z", 1
		if got := r.MessageOf(&drops.Entry{Reason: "terminated", Record: x}); (got == m) != isSame {
			t.Errorf("%+v: got the message %v", x, got)
		}
	}
}

// A message that has not reached its stream is recorded with the subject from before the transform. [I-26]
func TestRetryThroughTransform(t *testing.T) {
	transforming := func(destination string) *api.StreamConfig {
		return &api.StreamConfig{SubjectTransform: &api.SubjectTransform{Source: "in.*", Destination: destination}}
	}
	for config, want := range map[*api.StreamConfig]outcome.Code{
		transforming("out.{{wildcard(1)}}"): outcome.StoredAnyway, transforming("else.{{wildcard(1)}}"): outcome.Dropped,
		transforming("else.{{random(9)}}"): outcome.MaybeStored, nil: outcome.MaybeStored,
	} {
		m := &Message{facts: &streamFacts{config: config}}
		m.FoundMessage = api.FoundMessage{Stream: "S", Seq: 1, Subject: "out.a", ID: "x"}
		d := &drops.Entry{Reason: "stream_no_leader", Record: drops.Record{Stream: "S", Subject: "in.a", ID: "x"}}
		if got := (&Result{Messages: []*Message{m}}).judge(d); got != want {
			t.Errorf("%+v: got the code %d, want %d", config, got, want)
		}
	}
}
