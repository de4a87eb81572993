package finder

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// A mirror or source asks again for a delivery that it has missed. [I-23]
func TestFindDeliveryToMirrorIsNoLoss(t *testing.T) {
	for _, c := range []struct {
		reason, subject, consumer string
		isLoss                    bool
	}{
		{"no_interest", "$JS.M.a", "JS_MIRROR_a", false},
		{"no_interest", "own.prefix", "JS_SRC_a", false},
		{"no_interest", "push", "c", true},
		{"link_limit", "$JS.M.a", "JS_MIRROR_a", true},
	} {
		r := &Result{
			Messages: []*Message{{Found: outcome.Found{FoundMessage: api.FoundMessage{Stream: "COPY", Seq: 1}}}},
			Drops: []drops.Entry{
				{Reason: c.reason, Record: drops.Record{Subject: c.subject, StoredSubject: "a", Stream: "S", Seq: 1, Consumer: c.consumer}},
			},
		}
		text := FormatResult(r, &Query{}, ConnectFlags{}, testNow)
		if r.HasLoss() != c.isLoss || strings.Contains(text, "Remedy") != c.isLoss ||
			strings.Contains(text, "asks for it again") == c.isLoss || strings.Contains(text, "acknowledged") {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

// A blocked mirror has the reason of midge explain, and a remedy that fits it. [I-1]
func TestFindNamesWhatBlocksCopy(t *testing.T) {
	for refusal, remedy := range map[*api.Error]string{
		nil: "Raise that limit", api.ErrStreamSealed: "A sealed stream", api.ErrStreamMessageExceedsMaximum: "Raise the stream's max_msg_size",
	} {
		facts := []diagnosis.SourceFacts{{SourceInfo: &api.SourceInfo{Lag: 2}, Blockage: "the reason", BlockedBy: refusal}}
		m := &Message{MissingCopies: []outcome.MissingCopy{{Stream: "M", Source: &diagnosis.DiagnoseSources("M", facts, 0)[0].Diagnosis}}}
		text := FormatResult(&Result{Messages: []*Message{m}}, &Query{}, ConnectFlags{}, testNow)
		if !strings.Contains(text, "from its origin: the reason.") || !strings.Contains(text, "Remedy: "+remedy) {
			t.Errorf("want the reason and %q in:\n%s", remedy, text)
		}
	}
}

// The client of an ordered consumer repairs a gap with a new consumer, whether or not the old one still exists. [I-23]
func TestFindGapOfOrderedConsumerIsNoLoss(t *testing.T) {
	type state = api.ConsumerMessageState
	next := state{Name: "o_2", State: api.StateAcknowledged, Implied: true, Ordered: true}
	for text, first := range map[string]state{
		"asks for it again":     {Name: "o_1", State: api.StateAcknowledged, Implied: true, Ordered: true},
		"that consumer is gone": {Name: "other", State: api.StateWaiting},
		"has settled it since":  {Name: "o_1", State: api.StateSettled},
		"Remedy: ":              {Name: "o_1", State: api.StateAcknowledged, Implied: true},
	} {
		d := drops.Entry{Reason: "slow_consumer", Record: drops.Record{ID: "x", Stream: "S", Consumer: "o_1", To: &drops.Party{Kind: "Client"}}}
		m := &Message{Found: outcome.Found{FoundMessage: api.FoundMessage{Stream: "S", Seq: 1, ID: "x", Consumers: []state{first, next}}}}
		r := &Result{Messages: []*Message{m}, Drops: []drops.Entry{d}}
		if got := FormatResult(r, &Query{}, ConnectFlags{}, testNow); !strings.Contains(got, text) || r.HasLoss() != (text == "Remedy: ") {
			t.Errorf("want %q in:\n%s", text, got)
		}
	}
}

// Neither the sender nor the asker is blamed for the rule of a link. [I-1]
func TestFindBlamesNoUserForLink(t *testing.T) {
	record := drops.Record{Subject: "a", From: &drops.Party{Kind: "Client"}, To: &drops.Party{Kind: "Leafnode", Name: "hub"}}
	for want, r := range map[string]*Result{
		"publish_denied: the permissions of a link deny": {Drops: []drops.Entry{{Reason: "publish_denied", Record: record}}},
		"or of a link may hide drops":                    {DropsRestricted: true},
	} {
		if text := FormatResult(r, &Query{}, ConnectFlags{}, testNow); !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}
