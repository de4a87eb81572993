package stream

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// Streams that fall behind share one budget. They leave space for a stream that keeps up, and for acknowledgements.
func TestInboxesShareBudget(t *testing.T) {
	const limit, budget = 32 << 20, 21 << 19
	memlimit.SizeBuffers(limit)
	defer memlimit.SizeBuffers(memlimit.None)
	publish := inboxItem{payload: make([]byte, 1000)}
	var inboxes []*inbox
	for i := range 20 {
		b := newInbox(1<<30, 1<<30)
		inboxes = append(inboxes, b)
		for b.push(publish) {
		}
		if len(b.items) < 100 {
			t.Errorf("inbox %d takes only %d publishes", i, len(b.items))
		}
		if i == 0 && !b.push(inboxItem{kind: itemConsumer}) {
			t.Error("an acknowledgement is refused")
		}
	}
	if used := inboxBudget.Used(); used > budget+20*inboxChargeBytes {
		t.Errorf("the inboxes hold %d bytes", used)
	}
	inboxes[0].takeAll(turnInput{})
	for _, b := range inboxes[1:] {
		b.close()
	}
	if used := inboxBudget.Used(); used != 0 {
		t.Errorf("%d bytes are not given back", used)
	}
}
