package search

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/memory"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A scan reads each message once, whatever its steps, and allocates nothing for a message that does not match. [I-20]
func TestScanAllocatesNothingPerMessage(t *testing.T) {
	const n = 10_000
	files, err := file.Open(file.Options{FS: vfs.NewMem(), Dir: "S", SegmentBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	for _, messages := range []store.TimedStream{files, memory.Open(store.Limits{}, 1)} {
		for i := range n {
			hdr := fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: id-%d\r\nK: vv\r\ntraceparent: 00-%032d-1-01\r\n\r\n", i, i)
			if _, err := messages.Append([]store.Record{{Subject: []byte("a.b"), Header: hdr, Payload: make([]byte, 128)}}, false); err != nil {
				t.Fatal(err)
			}
			if err := messages.Commit(0); err != nil {
				t.Fatal(err)
			}
		}
		for _, q := range []api.FindRequest{{ID: "id-"}, {TraceID: strings.Repeat("f", 32)}, {Header: &api.FindHeader{Name: "k", Value: "v"}}} {
			selector, err := newSelector(&q, &api.StreamConfig{})
			if err != nil {
				t.Fatal(err)
			}
			x, steps := &Step{selector: selector}, 0
			allocs := testing.AllocsPerRun(1, func() {
				x.response, steps = new(api.FindResponse), 0
				reader := messages.NewReverseReader(nil)
				for next := uint64(n + 1); next != 0 && err == nil; steps++ {
					next, err = x.readBackwards(reader, 1, next-1, time.Time{})
				}
			})
			if err != nil || x.response.Searched != n || steps < 2 || allocs > n/50 {
				t.Errorf("%T, %+v: %d messages in %d steps with %v allocations: %v", messages, q, x.response.Searched, steps, allocs, err)
			}
		}
	}
}

// fakeLeader has no consumers, and counts how often they are listed.
type fakeLeader struct {
	Leader
	numListings int
}

func (l *fakeLeader) ConsumersAfter(string) []*consumer.Consumer {
	l.numListings++
	return nil
}

func (*fakeLeader) IsCopiedElsewhere([]byte) bool { return false }

func (*fakeLeader) FindLeaving(uint64, []byte) time.Time { return time.Time{} }

// Listing the consumers passes over those that the asker may not see. A step does that once, and not once for each
// match. [I-3]
func TestConsumersAreListedOnce(t *testing.T) {
	x := &Step{selector: &selector{request: new(api.FindRequest)}, matches: make([]match, maxFoundMessages)}
	leader := new(fakeLeader)
	x.describeMatches(leader)
	if last := x.matches[maxFoundMessages-1]; leader.numListings != 1 || last.Consumers == nil {
		t.Errorf("after %d listings, the last match is %+v", leader.numListings, last.FoundMessage)
	}
}
