package main

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/diagnosis"
	"github.com/midge-nats/midge/internal/finder"
	"github.com/midge-nats/midge/internal/pubsub/drops"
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
		r := &finder.Result{
			Messages: []*finder.Message{{FoundMessage: api.FoundMessage{Stream: "COPY", Seq: 1}}},
			Drops:    []drops.Entry{{Reason: c.reason, Record: drops.Record{Subject: c.subject, StoredSubject: "a", Stream: "S", Seq: 1, Consumer: c.consumer}}},
		}
		text := formatFindResult(r, &finder.Query{}, false, "", findTestNow)
		if r.HasLoss() != c.isLoss || strings.Contains(text, "Remedy") != c.isLoss || strings.Contains(text, "asks for it again") == c.isLoss || strings.Contains(text, "acknowledged") {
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
		m := &finder.Message{MissingCopies: []finder.MissingCopy{{Stream: "M", Source: &diagnosis.DiagnoseSources("M", facts, 0)[0].Diagnosis}}}
		text := formatFindResult(&finder.Result{Messages: []*finder.Message{m}}, &finder.Query{}, false, "", findTestNow)
		if !strings.Contains(text, "from its origin: the reason.") || !strings.Contains(text, "Remedy: "+remedy) {
			t.Errorf("want the reason and %q in:\n%s", remedy, text)
		}
	}
}
