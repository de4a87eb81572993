package drops

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

var testStart = time.Now()

// drop counts a message, and keeps its record if the rate limits allow that. It reports whether they do.
func drop(l *Ledger, sender uint64, subject, id string, after time.Duration) bool {
	l.Add(NoInterest, 1)
	at := testStart.Add(after)
	ok, _ := l.Admit(Candidate{Reason: NoInterest, Subject: []byte(subject), HasHeader: id != "", Sender: sender}, at.UnixNano())
	if ok {
		l.Keep(NoInterest, Record{Time: at, Subject: subject, ID: id})
	}
	return ok
}

func search(t testing.TB, h *History, account string, q Query) []*Item {
	t.Helper()
	if err := q.Normalize(); err != nil {
		t.Fatal(err)
	}
	return h.Search(Search{Query: q, Accounts: []string{account}}).Items
}

func lastSubjects(h *History, account string) (subjects []string) {
	for _, x := range Last(h.Items(account))["no_interest"] {
		subjects = append(subjects, x.Subject)
	}
	return subjects
}

// No flood keeps one message on another subject out of the history or out of Last, and what is left out is counted.
// [I-31]
func TestFloodHidesNoOtherSubject(t *testing.T) {
	for name, flood := range map[string]func(i int) (subject, id string){
		"one subject":   func(int) (string, string) { return "heartbeat", "" },
		"ids":           func(i int) (string, string) { return "heartbeat", fmt.Sprint(i) },
		"500 subjects":  func(i int) (string, string) { return fmt.Sprint("heartbeat.", i%500), "" },
		"ids on twenty": func(i int) (string, string) { return fmt.Sprint("heartbeat.", i%20), fmt.Sprint(i) },
		"inboxes": func(i int) (string, string) {
			return fmt.Sprint([]string{"_INBOX.", "_R_.", "_GR_.", "_INBOX_a."}[i%4], i), ""
		},
		"a custom prefix": func(i int) (string, string) { return fmt.Sprintf("ordres.ABCDEFghijkl%010d.1", i), "" },
	} {
		t.Run(name, func(t *testing.T) {
			const n = 60_000
			h := NewHistory()
			l := NewLedger("A", h)
			for i := range n {
				at := time.Duration(i) * 10 * time.Microsecond
				if i == n/2 && !drop(l, 1, "ordres.new", "", at) {
					t.Fatal("the single message got no record")
				}
				subject, id := flood(i)
				drop(l, 1, subject, id, at)
			}
			if got := lastSubjects(h, "A"); !slices.Contains(got, "ordres.new") || len(got) != lastCount {
				t.Errorf("the last subjects are %q", got)
			}
			var o Omissions
			l.AddOmissionsTo(&o)
			kept := len(slices.DeleteFunc(h.Items(), func(x *Item) bool { return !x.IsDrop() }))
			if int64(kept)+o.Total() != n+1 || o.Skipped < n/2 {
				t.Errorf("%d of %d are kept, and %+v left out", kept, n+1, o)
			}
		})
	}
}

// A flood of ever new subjects leaves room for another first token, and for another sender.
func TestFloodOfNewSubjects(t *testing.T) {
	l := NewLedger("A", NewHistory())
	admitted := 0
	for i := range 50_000 {
		if drop(l, 1, fmt.Sprint("flood.", i), "", 0) {
			admitted++
		}
		drop(l, 2, fmt.Sprint(i, ".flood"), "", 0)
	}
	if admitted > 3000 || !drop(l, 1, "ordres.new", "", 0) || !drop(l, 3, "flood.other", "", 0) {
		t.Errorf("%d records of the flood, or none of the others", admitted)
	}
}

// Accounts that exhaust the server's rate cost a quiet one neither its record nor its place in memory.
func TestManyAccounts(t *testing.T) {
	h := NewHistory()
	drop(NewLedger("EARLY", h), 1, "x", "early", 0)
	admitted := 0
	for i := range 2000 {
		l := NewLedger(fmt.Sprint(i), h)
		for k := range 60 {
			if drop(l, 1, "x", fmt.Sprint(k), 0) {
				admitted++
			}
		}
	}
	drop(NewLedger("LATE", h), 1, "x", "late", 0)
	if len(search(t, h, "EARLY", Query{ID: "early"})) != 1 || len(search(t, h, "LATE", Query{ID: "late"})) != 1 || admitted > 80_000 {
		t.Errorf("a quiet account has lost its record, or %d records are too many", admitted)
	}
}

func TestEachIDIsKept(t *testing.T) {
	h := NewHistory()
	l := NewLedger("A", h)
	for i := range 1000 {
		drop(l, 1, "orders.new", fmt.Sprint("o-", i), 0)
	}
	if got := search(t, h, "A", Query{Subject: "orders.*", Limit: MaxLimit}); len(got) != 1000 || got[0].ID != "o-999" {
		t.Errorf("%d records, of which the newest is %+v", len(got), got[0])
	}
}

// Each eviction takes the oldest item of a fullest subject of a fullest account. [I-31]
func TestEvictionOrder(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	h := NewHistory()
	h.SetLimits(1<<30, 0)
	for range 400 {
		x := Record{Time: testStart, Subject: fmt.Sprint(rng.IntN(1 + rng.IntN(9))), ID: strings.Repeat("i", rng.IntN(200))}
		NewLedger(fmt.Sprint(rng.IntN(1+rng.IntN(5))), h).Keep(NoInterest, x)
	}
	for before := h.Items(); len(before) > 0; before = h.Items() {
		bytes := map[string]int{}
		counts := map[[2]string]int{}
		most := 0
		for name, a := range h.accounts {
			bytes[name], most = a.bytes, max(most, a.bytes)
		}
		for _, x := range before {
			counts[[2]string{x.Account, x.Subject}]++
		}
		h.SetLimits(h.bytes-1, 0)
		after := h.Items()
		gone := before[slices.IndexFunc(before, func(x *Item) bool { return !slices.Contains(after, x) })]
		shouldGoFirst := func(x *Item) bool {
			own, other := counts[[2]string{gone.Account, gone.Subject}], counts[[2]string{x.Account, x.Subject}]
			return x.Account == gone.Account && (other > own || (other == own && x.Serial < gone.Serial))
		}
		if len(after) != len(before)-1 || bytes[gone.Account] != most || slices.ContainsFunc(before, shouldGoFirst) {
			t.Fatalf("evicted %+v of %v and %v", gone, bytes, counts)
		}
	}
	if h.bytes != 0 || len(h.subjects)+len(h.accounts) != 0 {
		t.Errorf("an empty history has %d bytes", h.bytes)
	}
}

// The bound holds for the memory that the history really takes.
func TestMemoryIsBounded(t *testing.T) {
	heapBytes := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before, h := heapBytes(), NewHistory()
	l := NewLedger("A", h)
	for i := range 50_000 {
		l.Keep(NoInterest, Record{Time: testStart, Subject: fmt.Sprint("s.", i), ID: fmt.Sprint(i), From: &Party{Name: strings.Repeat("n", 1000)}})
	}
	if used := heapBytes() - before; used > DefaultMaxBytes*11/10 || used < DefaultMaxBytes/2 {
		t.Errorf("a full history takes %d bytes", used)
	}
	runtime.KeepAlive(h)
}

func TestRefusalAllocatesNothing(t *testing.T) {
	l := NewLedger("A", NewHistory())
	for drop(l, 1, "x", "id", 0) {
	}
	c := Candidate{Reason: NoInterest, Subject: []byte("x"), HasHeader: true}
	if n := testing.AllocsPerRun(100, func() { l.Admit(c, testStart.UnixNano()) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	if !drop(l, 1, "x", "id", time.Second) || !drop(l, 1, "x", "id", -time.Hour) {
		t.Error("no record after a pause, or for a time that is out of date")
	}
}

// An id matches itself and no other, however long or odd it is.
func TestLongIDs(t *testing.T) {
	h, long := NewHistory(), strings.Repeat("x", 1000)
	ids := []string{long + "1", long + "2", long[:maxIDBytes], "\xff", "\xfe", ShortID(long + "1")}
	for i, id := range ids {
		NewLedger("A", h).Keep(NoInterest, Record{Time: testStart, ID: id, Seq: uint64(i)})
	}
	for i, id := range ids {
		if got := search(t, h, "A", Query{ID: ShortID(id)}); len(got) != 1 || got[0].Seq != uint64(i) {
			t.Errorf("id %d finds %+v", i, got)
		}
	}
	if got := search(t, h, "A", Query{ID: ids[1]}); len(got) != 1 || got[0].Seq != 1 {
		t.Errorf("the whole id finds %+v", got)
	}
}

func FuzzSetIDs(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nNats-Msg-Id: a\r\nTraceParent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00\r\n\r\n"))
	f.Fuzz(func(t *testing.T, header []byte) {
		var x Record
		x.SetIDs(header)
		q := Query{ID: ShortID(x.ID), TraceID: x.TraceID}
		x.prepare("A")
		if q.Normalize() != nil || !q.Matches(&Entry{Record: x}) || len(x.ID) > maxIDBytes {
			t.Errorf("%+v is not found by its own ids", x)
		}
	})
}

// idleArchive never takes the queued items.
type idleArchive struct{ Archive }

func (idleArchive) Notify() {}

func (idleArchive) AwaitWrites(time.Duration) {}

// The queue's size counts only its own items, so they must not keep others in memory. [I-32]
func TestQueuedItemKeepsNoLaterOneInMemory(t *testing.T) {
	h := NewHistory()
	h.SetArchive(idleArchive{})
	l := NewLedger("A", h)
	drop(l, 1, "a", "1", 0)
	stalled := h.TakeQueued()
	drop(l, 1, "a", "2", time.Second)
	later := weak.Make(h.TakeQueued()[0])
	h.SetLimits(0, 0)
	runtime.GC()
	if later.Value() != nil || stalled[0].ID != "1" {
		t.Errorf("%+v is still in memory beside %+v", later.Value(), stalled[0])
	}
	runtime.KeepAlive(h)
}

// [K-4]
func TestRecordsFromTheFutureComeLast(t *testing.T) {
	h := NewHistory()
	l := NewLedger("A", h)
	for range 2 * lastCount {
		l.Keep(NoInterest, Record{Time: time.Now().Add(time.Hour), Subject: "ahead"})
	}
	l.Keep(NoInterest, Record{Time: time.Now(), Subject: "corrected"})
	if found := search(t, h, "A", Query{Limit: 1}); found[0].Subject != "corrected" {
		t.Errorf("found %+v", found[0])
	}
	if last := lastSubjects(h, "A"); last[len(last)-1] != "corrected" {
		t.Errorf("the last records are on %q", last)
	}
}

// A history makes way when memory is short, and counts what it has lost.
func TestHistoryIsShed(t *testing.T) {
	const limit = 1 << 20
	memlimit.SizeBuffers(limit)
	defer memlimit.SizeBuffers(memlimit.None)
	synctest.Test(t, func(t *testing.T) {
		h := NewHistory()
		defer h.Close()
		l := NewLedger("A", h)
		drop(l, 1, "rare", "", 0)
		for i := range 1000 {
			drop(l, 1, "flood", fmt.Sprint(i), time.Duration(i)*time.Second)
		}
		time.Sleep(time.Second)
		var o Omissions
		l.AddOmissionsTo(&o)
		if kept := len(h.Items()); h.bytes > limit/16 || o.Evicted != int64(1001-kept) || !slices.Contains(lastSubjects(h, "A"), "rare") {
			t.Errorf("%d items take %d bytes, %d are evicted, and the last are %q", kept, h.bytes, o.Evicted, lastSubjects(h, "A"))
		}
	})
}

// A history that has evicted the record of a deleted consumer no longer covers that time. [I-25]
func TestEvictionShortensReach(t *testing.T) {
	h := NewHistory()
	defer h.Close()
	at := time.Now().Add(time.Second)
	NewLedger("A", h).Keep(ConsumerDeleted, Record{Time: at, Stream: "S", Seq: 1})
	h.SetLimits(0, 0)
	for account, want := range map[string]time.Time{"A": at, "B": h.started} {
		if got := h.Search(Search{Accounts: []string{account}}).Since; !got.Equal(want) {
			t.Errorf("the history of %s begins at %v, want %v", account, got, want)
		}
	}
}
