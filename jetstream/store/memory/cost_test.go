package memory

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// stores are those of an unreplicated memory stream and of a memory replica.
var stores = map[string]func(store.Limits) store.Stream{
	"memory": func(l store.Limits) store.Stream { return Open(l, 1) },
	"file": func(l store.Limits) store.Stream {
		return testutil.Must(file.Open(file.Options{
			FS: vfs.NewDurableMem(), Dir: "s", Limits: l, Sync: file.SyncInterval, MemorySizes: true, SegmentBytes: 1 << 20, TailBytes: 64 << 10,
		}))
	},
}

const numKeys = 10_000

// use is a way to use a stream. key returns the subject of message i, below numKeys.
type use struct {
	limits  store.Limits
	key     func(rng *rand.Rand, i int) int
	isQueue bool // a consumer removes each message at once
}

func oneKey(*rand.Rand, int) int { return 0 }

var uses = map[string]use{
	"limited":    {limits: store.Limits{MaxMsgs: numKeys}, key: oneKey},
	"work queue": {key: oneKey, isQueue: true},
	"bucket":     {limits: store.Limits{MaxMsgsPerSubject: 1}, key: func(rng *rand.Rand, _ int) int { return rng.IntN(numKeys) }},
	"one busy key": {limits: store.Limits{MaxMsgsPerSubject: 1}, key: func(_ *rand.Rand, i int) int {
		if i%1000 == 0 {
			return i / 1000 % numKeys
		}
		return 0
	}},
}

// writer returns a function that stores the next message, and maintains s as a stream would.
func (u use) writer(tb testing.TB, s store.Stream) func() {
	names := make([][]byte, numKeys)
	for i := range names {
		names[i] = fmt.Appendf(nil, "key.%d", i)
	}
	rng, i := rand.New(rand.NewPCG(1, 1)), 0
	recs, payload := make([]store.Record, 1), make([]byte, 128)
	return func() {
		i++
		recs[0] = store.Record{Time: int64(i), Subject: names[u.key(rng, i)], Payload: payload}
		testutil.Must(s.Append(recs, false))
		if u.isQueue {
			testutil.Must(s.Remove(recs[0].Seq, false))
		}
		if i%16 != 0 {
			return
		}
		if err := s.Commit(1); err != nil {
			tb.Fatal(err)
		}
		if f, ok := s.(*file.Store); ok && f.HasOutgrownMaintenance() {
			maintain(s)
		}
	}
}

func maintain(s store.Stream) {
	for testutil.Must(s.Maintain(0)) {
	}
}

// Either store takes memory for the messages that it holds, and not for those that have passed through it. [J-75]
func TestStoresCostWhatTheyHold(t *testing.T) {
	for kind, open := range stores {
		for name, u := range uses {
			before := testutil.LiveHeapBytes()
			s := open(u.limits)
			write := u.writer(t, s)
			for range 64_000 {
				write()
			}
			maintain(s)
			maintain(s)
			state := s.State()
			most := int(state.Bytes)*3/2 + state.Subjects*250 + 64<<10
			if got := testutil.LiveHeapBytes() - before; got > most {
				t.Errorf("%s store, %s: %d bytes of messages take %d, want at most %d", kind, name, state.Bytes, got, most)
			}
			testutil.Check(t, s.Close())
		}
	}
}

// The states of consumers that a compaction had to keep are freed once newer ones have replaced them.
func TestReplicaFreesOldConsumerStates(t *testing.T) {
	before := testutil.LiveHeapBytes()
	s := stores["file"](store.Limits{})
	testutil.Must(s.Append([]store.Record{{Time: 1, Subject: []byte("kept")}}, false))
	c := testutil.Must(s.Consumer(fmt.Sprintf("%0200d", 0)))
	for i := range uint64(40_000) {
		c.Deliver(store.Delivery{ConsumerSeq: i + 1, StreamSeq: 1, Count: i + 1, Time: 1}, false)
		testutil.Check(t, s.Commit(1))
		if i%2500 == 0 {
			maintain(s)
		}
	}
	maintain(s)
	if got := testutil.LiveHeapBytes() - before; got > 1<<20 {
		t.Errorf("one message and one consumer take %d bytes", got)
	}
	testutil.Check(t, s.Close())
}

// BenchmarkStores shows why an unreplicated memory stream has a store of its own. One operation is one message.
func BenchmarkStores(b *testing.B) {
	for name, u := range uses {
		for kind, open := range stores {
			b.Run(name+"/"+kind, func(b *testing.B) {
				write := u.writer(b, open(u.limits))
				b.ReportAllocs()
				for b.Loop() {
					write()
				}
			})
		}
	}
}
