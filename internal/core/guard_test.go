package core_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// If a handler panics, the message counts as not delivered. The publisher's message stack is restored, so the publisher
// can continue.
func TestPanicInHandler(t *testing.T) {
	log := new(testutil.Log)
	b := core.New(new(group.Group), log)
	acc := b.Account("A")
	p := b.NewPublisher(core.KindSystem)
	heard := 0
	for subject, h := range map[string]core.MsgHandler{
		"bad":  func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool { p.PushFrameCopy(m); panic("planted") },
		"good": func(*core.Publisher, *core.Subscription, *core.Msg) bool { heard++; return true },
	} {
		if _, err := acc.AddHandler(subject, "", h); err != nil {
			t.Fatal(err)
		}
	}
	const rounds = 20 // more than the message stack can hold
	for range rounds {
		if p.PublishInternal(acc, []byte("bad"), nil, nil, nil) {
			t.Fatal("the message counts as delivered")
		}
		p.PublishInternal(acc, []byte("good"), nil, nil, nil)
	}
	if heard != rounds || !log.Has(`Panic in the handler of "bad": "planted"`) || !log.Has("guard_test.go") {
		t.Errorf("%d of %d messages arrived; the log:\n%.2000s", heard, rounds, log)
	}
}
