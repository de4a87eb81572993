package otlp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/conf"
)

// An account still finds space in the queue when other accounts fill it, whether with many spans or with large ones.
// [O-36]
func TestQueueKeepsSpaceForEachAccount(t *testing.T) {
	for _, name := range []string{"x", strings.Repeat("x", 100_000)} {
		q, now := queue{maxSpans: 4096}, time.Now()
		for greedy := range 3 {
			for account := fmt.Sprint("A", greedy); q.hasSpace(account, 0, 0); {
				if taken, _ := q.add(account, spans(name), now, 512, nil); !taken {
					break
				}
			}
		}
		for i := range 40 {
			admitted := q.hasSpace("B", 0, 0)
			if taken, _ := q.add("B", spans("b"), now, 512, nil); !admitted || !taken {
				t.Fatalf("beside spans of %d bytes, B's span %d: admitted %v, taken %v", len(name), i, admitted, taken)
			}
		}
	}
}

// An account's spans do not wait behind another account's backlog. They are also not lost when the collector rejects a
// request as too large because of the other account's spans. [O-36]
func TestAccountsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, conf.OTLP{}, reply{status: 503}, reply{status: 200}, reply{status: 413}, reply{status: 200})
		b.AddForAccount("A", spans("first"), nil)
		<-time.After(time.Second + time.Millisecond) // the first batch has failed and awaits its retry
		large := strings.Repeat("a", 600_000)
		for range 3 {
			b.AddForAccount("A", spans(large), nil)
		}
		b.AddForAccount("B", spans("b"), nil)
		<-time.After(time.Minute)
		b.Close(time.Second)
		var got []string
		for _, request := range b.requestLog {
			_, names, _ := strings.Cut(strings.ReplaceAll(request, large, "large"), " ")
			got = append(got, names)
		}
		if got, want := strings.Join(got, "; "), "first; first; large; b; large; large"; got != want {
			t.Errorf("requests %.200q, want %q", got, want)
		}
	})
}
