package msgid

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// list returns all ids of s, which it reads in small pages.
func list(s *Set) (all []Record) {
	for from := uint64(0); ; {
		page, next := s.Page(from, s.Ends(), 1000)
		all = append(all, page...)
		if next == 0 {
			return all
		}
		from = next
	}
}

func writeID(number int) []byte {
	return strconv.AppendInt([]byte(protocol.WriteIDPrefix), int64(number), 36)
}

// A Set agrees with a list of records, also where the low bits of its positions wrap around.
func TestSetAgreesWithAList(t *testing.T) {
	const window = 500
	for name, makeID := range map[string]func(int) []byte{
		"writes":   writeID,
		"prefixes": func(i int) []byte { return fmt.Appendf(nil, "%0*d", 1+i%40, i/40) },
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			s := &Set{Window: window}
			for i := range s.tables {
				s.tables[i].end = 1<<32 - 4096
				s.tables[i].clear()
			}
			var want []Record
			var seq uint64
			for now := range int64(20_000) {
				id := makeID(int(now)/2 + random.IntN(400))
				digest := string(AppendDigest(nil, id))
				s.Expire(now)
				want = slices.DeleteFunc(want, func(r Record) bool { return now-r.At >= window })
				k := slices.IndexFunc(want, func(r Record) bool { return r.ID == string(id) || r.ID == digest })
				if got, at := s.Find(id, now); (got != 0) != (k >= 0) || (k >= 0 && (got != want[k].Seq || at != want[k].At)) {
					t.Fatalf("at %d, %s has the sequence %d; its index is %d", now, id, got, k)
				}
				switch action := random.IntN(200); {
				case action == 0:
					seq -= min(seq, random.Uint64N(20))
					s.RemoveAfter(seq)
					want = slices.DeleteFunc(want, func(r Record) bool { return r.Seq > seq })
				case k >= 0 && action < 20:
					s.Erase(id, want[k].Seq)
					want[k].ID = digest
				case k >= 0:
					if got := s.FindID(want[k].Seq); string(got) != want[k].ID {
						t.Fatalf("at %d, the id of %v is %q", now, want[k], got)
					}
				case action < 20: // the store refuses the message
					s.Settle(id, s.Add(id, seq+1, now), 0)
				default:
					seq++
					s.Settle(id, s.Add(id, seq+uint64(action%2), now), seq)
					want = append(want, Record{ID: string(id), Seq: seq, At: now})
				}
				if now%100 == 0 && !slices.Equal(list(s), want) {
					t.Fatalf("at %d there are %v, want %v", now, list(s), want)
				}
			}
		})
	}
}

// The ids of the servers' own writes are limited in number, and do not displace other ids.
func TestWriteIDsAreLimited(t *testing.T) {
	s := &Set{Window: time.Minute}
	s.Add([]byte("user"), 1, 5)
	for i := range maxWriteIDs + 1 {
		s.Add(writeID(i), uint64(i+2), 5)
	}
	s.Expire(5)
	for id, want := range map[string]uint64{"user": 1, string(writeID(0)): 0, string(writeID(1)): 3, string(writeID(maxWriteIDs)): maxWriteIDs + 2} {
		if got, _ := s.Find([]byte(id), 5); got != want {
			t.Errorf("%s has the sequence %d, want %d", id, got, want)
		}
	}
	s.Expire(5 + int64(time.Minute))
	for _, x := range s.tables {
		if len(x.chunks)+len(x.buckets) > 0 {
			t.Errorf("%d chunks and %d buckets have outlived the window", len(x.chunks), len(x.buckets))
		}
	}
}

// An id is no duplicate of another with the same hash.
func TestEqualHashesAreNoDuplicates(t *testing.T) {
	s := &Set{Window: time.Minute}
	byHash := make(map[uint32]int)
	for i := 0; ; i++ { // about 80,000 times
		id := fmt.Append(nil, "id-", i)
		other, ok := byHash[hashOf(id)]
		if !ok {
			byHash[hashOf(id)] = i
			continue
		}
		s.Add(fmt.Append(nil, "id-", other), 1, 0)
		if seq, _ := s.Find(id, 0); seq != 0 {
			t.Errorf("%s is a duplicate of id-%d", id, other)
		}
		return
	}
}

func TestFullWindowAllocatesNothingForAnID(t *testing.T) {
	s := &Set{Window: 10_000}
	id := make([]byte, 0, 32)
	var now int64
	add := func() {
		now++
		id = strconv.AppendInt(append(id[:0], "order-"...), 1e9+now, 10)
		s.Expire(now)
		s.Find(id, now)
		s.Add(id, uint64(now), now)
		s.SetLast(id)
	}
	for range 20_000 {
		add()
	}
	if n := testing.AllocsPerRun(1000, add); n > 0 {
		t.Errorf("an id takes %v allocations", n)
	}
}

// A trace id goes with its message id, by erasure or by expiry.
func TestTraceIDs(t *testing.T) {
	s := Set{Window: 2 * entriesPerChunk}
	for i := range uint64(8 * entriesPerChunk) {
		id, want := fmt.Append(nil, "id", i), trace.TraceID{}
		if i%3 == 0 {
			want = trace.TraceID{1, byte(i)}
		}
		s.Expire(int64(i))
		s.SetTraceID(id, s.Add(id, i+1, int64(i)), want)
		if got := s.FindTraceID(id); got != want {
			t.Fatalf("%s has the trace id %v, want %v", id, got, want)
		}
	}
	s.Erase([]byte("id510"), 511)
	if got := s.tables[clientTable].chunkOf(510).traceIDs[510%entriesPerChunk]; got != (trace.TraceID{}) {
		t.Errorf("an erased message has the trace id %v", got)
	}
}
