package report

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// The offset comes from the network, so it may be anything. [I-10]
func TestCauseBeginsALine(t *testing.T) {
	const text = "2 messages wait. The client may not acknowledge."
	for offset, want := range map[int]string{
		len("2 messages wait. "): "2 messages wait.\nThe client may not acknowledge.", 0: text, -1: text, len(text): text, 1000: text,
	} {
		x := &api.ConsumerExplanation{ConsumerSummary: api.ConsumerSummary{Stream: "S", Consumer: "c", CauseOffset: offset}}
		x.Cause, x.Text = api.CauseAckDenied, text
		if got := FormatConsumer(x, "", nil); !strings.HasPrefix(got, "S > c is stuck: "+want+"\n") {
			t.Errorf("offset %d:\n%s", offset, got)
		}
	}
}
