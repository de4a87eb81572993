package client_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// Requests that await their responses make no other message allocate, even if its subject looks like theirs. [I-43]
func TestPublishAllocsBesideOpenRequests(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	const open = 5000 // enough for most subjects to pass the filter
	for name, msg := range map[string]string{"burst": "PUB t.a 5\r\nhello\r\n", "reply": "PUB t.a reply 5\r\nhello\r\n"} {
		t.Run(name, func(t *testing.T) {
			r := newRoundtrip(t, msg, 10)
			w := startWatch(r.watches, watch.Spec{Subject: "reply", Failed: true, ResponseTimeout: watch.MaxResponseTimeout})
			if _, err := r.broker.Account(core.GlobalAccount).AddHandler("reply", "", acceptSilently); err != nil {
				t.Fatal(err)
			}
			var requests strings.Builder
			for i := range open {
				fmt.Fprintf(&requests, "PUB reply t.%d 0\r\n\r\n", i)
			}
			if _, err := r.pub.nc.Write([]byte(requests.String() + "PING\r\n")); err != nil {
				t.Fatal(err)
			}
			r.pub.expectLines("PONG")
			for range 20 {
				r.run(t)
			}
			if n := testing.AllocsPerRun(200, func() { r.run(t) }); n != 0 || w.Stats().Pending != open {
				t.Errorf("%v allocations for 10 messages, want 0; the watch has %+v", n, w.Stats())
			}
		})
	}
}

func acceptSilently(*core.Publisher, *core.Subscription, *core.Msg) bool { return true }
