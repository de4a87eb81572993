package history

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// fakeLogger counts errors.
type fakeLogger struct {
	core.Logger
	errors atomic.Int32
}

func (l *fakeLogger) Errorf(string, ...any)  { l.errors.Add(1) }
func (l *fakeLogger) Noticef(string, ...any) {}

// diskBench is a history with little memory, on a simulated disk.
type diskBench struct {
	*Disk
	fs     *vfs.Faults
	ledger *drops.Ledger
	log    fakeLogger
}

func newDiskBench(t *testing.T, fs vfs.FS, o DiskOptions) *diskBench {
	h := drops.NewHistory()
	h.SetLimits(16<<10, o.MaxAge)
	b := &diskBench{fs: &vfs.Faults{FS: fs}, ledger: drops.NewLedger("A", h)}
	o.Store.FS, o.Store.Dir = b.fs, "history"
	var err error
	b.Disk, err = OpenDisk(h, o, true, &b.log)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// keep adds n records, whose ids are the prefix and a number, and lets the disk take them.
func (b *diskBench) keep(prefix string, n int) {
	for i := range n {
		b.ledger.Keep(drops.NoInterest, drops.Record{Time: time.Now(), Subject: "a.<b>.c", ID: fmt.Sprint(prefix, i)})
	}
	time.Sleep(2 * batchPause)
	synctest.Wait()
}

func (b *diskBench) search(id string) drops.Found {
	q := drops.Query{ID: id, Subject: "a.<b>.*", Limit: 10}
	return b.history.Search(drops.Search{Query: q, Accounts: []string{"A"}, Deadline: time.Now().Add(time.Second)})
}

func (b *diskBench) unwritten() int64 {
	var o drops.Omissions
	b.ledger.AddOmissionsTo(&o)
	return o.Unwritten
}

// A disk that is full, failing or stalled holds up neither a record nor a search. It is logged once, what it loses is
// counted, and it is used again when it has recovered. [I-32]
func TestDiskFaults(t *testing.T) {
	for name, fault := range map[string]error{"full": vfs.ErrNoSpace, "failing": vfs.ErrIO, "stalled": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newDiskBench(t, vfs.NewMem(), DiskOptions{MaxBytes: 1 << 30})
				defer b.Close()
				b.keep("before", 100)
				resume := make(chan struct{})
				n := 1000
				wantErrors := int32(1)
				if fault == nil {
					n, wantErrors = 10_000, 0
				}
				b.fs.SetHook(func(_ int, op vfs.Op, _ string) error {
					if op != vfs.OpWrite && op != vfs.OpCreate {
						return nil
					}
					if fault == nil {
						<-resume
					}
					return fault
				})
				for i := range 5 {
					b.keep(fmt.Sprint("during", i, "-"), n)
					time.Sleep(reopenPause)
				}
				if len(b.search(fmt.Sprint("during4-", n-1)).Items) != 1 || b.unwritten() < 5000 || b.log.errors.Load() != wantErrors {
					t.Errorf("%d unwritten, %d errors, or the memory lacks the newest", b.unwritten(), b.log.errors.Load())
				}
				b.fs.SetHook(nil)
				close(resume)
				time.Sleep(2 * reopenPause)
				b.keep("after", 100)
				if len(b.search("before0").Items) != 1 || len(b.search("after0").Items) != 1 {
					t.Error("the disk has not recovered")
				}
			})
		})
	}
}

// The files stay near max_bytes, nothing outlasts max_age, and a search says how far back it reaches.
func TestDiskLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxBytes = 1 << 20
		b := newDiskBench(t, vfs.NewMem(), DiskOptions{MaxBytes: maxBytes, MaxAge: time.Minute})
		defer b.Close()
		start := time.Now()
		for i := range 20 {
			b.keep(fmt.Sprint(i, "-"), 500)
		}
		time.Sleep(2 * maintenanceInterval)
		if old := b.search("0-0"); len(old.Items) != 0 || !old.Since.After(start) || len(b.search("19-0").Items) != 1 {
			t.Errorf("the oldest is %+v, or the newest is gone", old)
		}
		if size := dirBytes(t, b.fs); size > maxBytes || size < maxBytes/2 {
			t.Errorf("the files take %d bytes", size)
		}
		time.Sleep(time.Minute)
		if got := b.search(""); len(got.Items) != 0 || b.store.Load().State().Messages != 0 {
			t.Errorf("after max_age: %+v", got)
		}
	})
}

func dirBytes(t *testing.T, fs vfs.FS) (sum int64) {
	names, err := fs.List("history")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if f, err := fs.Open("history/" + name); err == nil {
			size, _ := f.Size()
			sum += size
			f.Close()
		}
	}
	return sum
}

// A wrong key costs the history on disk for as long as it is used, but neither the start nor the files.
func TestDiskWithWrongKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		for i, key := range []string{"right", "wrong", "right"} {
			b := newDiskBench(t, fs, DiskOptions{MaxBytes: 1 << 20, Store: file.Options{Cipher: file.ChaCha, Key: []byte(key)}})
			b.keep(fmt.Sprint(i, "-"), 1)
			if found := len(b.search("0-0").Items) == 1; found != (key == "right") || found == (b.log.errors.Load() == 1) {
				t.Errorf("%s key: found %v, with %d errors", key, found, b.log.errors.Load())
			}
			if got := b.search("").Incomplete; (got == whyDiskFailed) != (key == "wrong") {
				t.Errorf("%s key: the search is incomplete because %q", key, got)
			}
			b.Close()
		}
	})
}

// Whatever another server sends as a query or a report, the result can be encoded within a limit.
func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"id":"x","subject":"a.>","view":1,"inside":{"drops":[{"subject":"a.b","id":"x","stream":"S","from":{"kind":"Client"}}],` +
		`"searched":[{"server":"` + strings.Repeat("s", 600) + `"},{}]}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var q query
		var r report
		if decodeQuery(body, &q, &q.Query) != nil || json.Unmarshal(body, &r) != nil {
			return
		}
		v := disclosure.NewClientViewer("", nil, "")
		if q.Asker != nil {
			v.Requests, _ = access.NewPermissions(q.Asker.Rules)
		}
		r.leaveDomain("domain", nil, v)
		v.Filter(&r.Outside, &q.Query)
		if text := r.encodeWithin(512); len(text) > 512 && (len(r.Outside.Drops) > 0 || len(r.Outside.Searched)+len(r.Outside.Missing) > 2) {
			t.Errorf("not shrunk: %s", text)
		}
	})
}

func (b *diskBench) omissions(account string) (o drops.Omissions) {
	b.history.AddOmissionsTo(&o, account, nil)
	return o
}

// A flood takes the disk neither from another account nor from a rare subject. What it displaces is counted, and a
// restart forgets none of that. [I-31] [I-32]
func TestDiskIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flood, skipped = 15_000, 7
		fs, o := vfs.NewMem(), DiskOptions{MaxBytes: 256 << 10}
		b := newDiskBench(t, fs, o)
		drops.NewLedger("B", b.history).Keep(drops.NoInterest, drops.Record{Time: time.Now(), Subject: "b"})
		b.ledger.Keep(drops.NoInterest, drops.Record{Time: time.Now(), Subject: "a.<b>.rare", ID: "rare"})
		for i := range flood / 500 {
			b.keep(fmt.Sprint(i, "-"), 500)
		}
		b.ledger.Add(drops.NoInterest, 1+flood+skipped)
		b.Close()
		b = newDiskBench(t, fs, o)
		defer b.Close()
		if len(b.history.Items("B")) != 1 || len(b.search("rare").Items) != 1 {
			t.Error("the flood has displaced the others")
		}
		all := b.history.Search(drops.Search{Query: drops.Query{Limit: flood}, Accounts: []string{"A"}, Deadline: time.Now().Add(time.Second)})
		got := b.omissions("A")
		// An earlier sample may still have some that count as evicted.
		if sum := int(got.Evicted) + len(all.Items); sum < 1+flood || sum > flood+100 || got.Skipped != skipped || b.omissions("B").Total() != 0 {
			t.Errorf("%d records are left, and the omissions are %+v and %+v", len(all.Items), got, b.omissions("B"))
		}
		if newest := b.search(""); !newest.More || newest.Items[0].ID != "29-499" || !newest.Since.Equal(all.Since) {
			t.Errorf("the newest are %+v", newest)
		}
	})
}

// A sample encodes about as many items as it has room for, and not all that are in memory.
func TestSampleEndsWhenItIsFull(t *testing.T) {
	const numItems = 20_000
	b := newDiskBench(t, vfs.NewMem(), DiskOptions{MaxBytes: 256 << 10})
	b.Close() // so that only the test takes samples
	b.history.SetLimits(64<<20, 0)
	for i := range numItems {
		b.ledger.Keep(drops.NoInterest, drops.Record{Time: time.Now(), Subject: fmt.Sprint("a.", i)})
	}
	allocs := testing.AllocsPerRun(1, func() { b.sampleIfDue(maxUnsampledBytes) })
	if len(b.history.Items()) != numItems || len(b.sampled) == 0 || allocs > numItems/2 {
		t.Errorf("a sample of %d items has made %.0f allocations", len(b.sampled), allocs)
	}
}

// Each record that is gone has been counted, wherever a restart falls between the batches, the samples and the
// evictions. [I-31]
func TestRestartsLoseNoEvictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, o := vfs.NewMem(), DiskOptions{MaxBytes: 64 << 10}
		b, kept := newDiskBench(t, fs, o), 0
		defer func() { b.Close() }()
		for i := range 150 {
			for k := range 1 + i%7 {
				b.keep(fmt.Sprint(i, "-", k, "-"), 5)
				kept += 5
			}
			before := b.omissions("A").Evicted
			b.Close()
			counted := b.omissions("A").Evicted
			b = newDiskBench(t, fs, o)
			all := b.history.Search(drops.Search{Query: drops.Query{Limit: kept}, Accounts: []string{"A"}, Deadline: time.Now().Add(time.Second)})
			// An earlier sample may still have some that count as evicted.
			evicted := b.omissions("A").Evicted
			if sum := int(evicted) + len(all.Items); evicted != counted || sum < kept || sum > kept+100 {
				t.Fatalf("restart %d: %d of %d records are left; evicted are %d before the stop, %d after it and %d after the start",
					i, len(all.Items), kept, before, counted, evicted)
			}
		}
	})
}

// A record that only a sample has taken through a restart is counted when it leaves the samples. [I-31]
func TestRescuedRecordsAreCountedAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rare = 5
		fs, o := vfs.NewMem(), DiskOptions{MaxBytes: 64 << 10}
		b := newDiskBench(t, fs, o)
		keepSubjects := func(account, prefix string, n int) {
			ledger := drops.NewLedger(account, b.history)
			for i := range n {
				ledger.Keep(drops.NoInterest, drops.Record{Time: time.Now(), Subject: fmt.Sprint(prefix, i)})
				b.keep("", 0)
			}
		}
		countRare := func() int {
			q := drops.Query{Subject: "rare.*", Limit: rare}
			return len(b.history.Search(drops.Search{Query: q, Accounts: []string{"B"}, Deadline: time.Now().Add(time.Second)}).Items)
		}
		keepSubjects("B", "rare.", rare)
		keepSubjects("A", "flood.", 1000)
		b.Close()
		b = newDiskBench(t, fs, o)
		defer b.Close()
		keepSubjects("A", "flood.", 1000)
		if found, got := countRare(), b.omissions("B"); found != rare || got.Total() != 0 {
			t.Errorf("beside one flood, %d records are left and the omissions are %+v", found, got)
		}
		for i := range 1000 {
			keepSubjects(fmt.Sprint(i), "other.", 1)
		}
		if got := b.omissions("B"); got.Evicted != rare {
			t.Errorf("beside many accounts, the omissions are %+v", got)
		}
	})
}

// A search says so if it has not read all of the disk, and one account's searches leave the disk to others. [I-1]
func TestDiskReportsGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newDiskBench(t, vfs.NewMem(), DiskOptions{MaxBytes: 1 << 20})
		defer b.Close()
		for i := range 20 {
			b.keep(fmt.Sprint(i, "-"), 100)
		}
		release := b.scans.acquire("busy", nil)
		if got := b.Scan(&drops.Search{Accounts: []string{"busy"}, Deadline: time.Now().Add(time.Second)}, nil); got.Incomplete != whyDiskBusy {
			t.Errorf("while the account scans: %+v", got)
		}
		defer release()
		if got := b.search("0-0"); len(got.Items) != 1 || got.Incomplete != "" {
			t.Errorf("an intact disk: %+v", got)
		}

		names, _ := b.fs.List("history")
		f, err := b.fs.Open("history/" + slices.Min(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })))
		if err == nil {
			defer f.Close()
			_, err = f.WriteAt([]byte("damage"), 40<<10)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got := b.search("0-0"); len(got.Items) != 1 || got.Incomplete != whyDiskDamaged || b.log.errors.Load() != 1 {
				t.Errorf("a damaged disk: %+v, with %d errors", got, b.log.errors.Load())
			}
		}
	})
}

// A disk that is switched on again gets the records of the time without it, and no record twice. [I-32]
func TestDiskTakesRecordsFromMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, o := vfs.NewMem(), DiskOptions{MaxBytes: 1 << 30}
		b := newDiskBench(t, fs, o)
		b.keep("before", 1)
		b.Close()
		b.keep("between", 2)
		reopened, err := OpenDisk(b.history, b.opts, false, &b.log)
		if err != nil {
			t.Fatal(err)
		}
		reopened.Close()
		newDiskBench(t, fs, o).Close()

		b = newDiskBench(t, fs, o)
		defer b.Close()
		b.keep("after", 1)
		var ids []string
		b.Scan(&drops.Search{Deadline: time.Now().Add(time.Second)}, func(x *drops.Item, _ bool) bool {
			ids = append(ids, x.ID)
			return true
		})
		if want := []string{"after0", "between1", "between0", "before0"}; !slices.Equal(ids, want) {
			t.Errorf("the disk has %q, want %q", ids, want)
		}
	})
}

// The end of an account's history hides its earlier records on disk too, through a restart. [I-35]
func TestEndOutlastsRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, options := vfs.NewMem(), DiskOptions{MaxBytes: 1 << 30}
		b := newDiskBench(t, fs, options)
		b.keep("old", 200)
		end := time.Now()
		time.Sleep(time.Second)
		b.keep("new", 1)
		if !b.history.End("A", end) || b.history.End("A", end) {
			t.Error("want only the first end to count")
		}
		for range 2 {
			if f := b.search(""); len(f.Items) != 1 || f.Items[0].ID != "new0" || f.Since.Before(end) || len(b.history.Items()) != 1 {
				t.Errorf("found %d records since %v, and the memory has %d", len(f.Items), f.Since, len(b.history.Items()))
			}
			b.Close()
			b = newDiskBench(t, fs, options)
		}
		b.Close()
	})
}

// A cluster reports its last purge at each start. One from the future spares the later records, also once its time has
// come. [J-171]
func TestEndFromTheFutureCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, options := vfs.NewMem(), DiskOptions{MaxBytes: 1 << 30}
		b := newDiskBench(t, fs, options)
		b.keep("old", 3)
		end := time.Now().Add(time.Minute)
		b.history.End("A", end)
		time.Sleep(time.Second)
		b.keep("new", 1)
		for range 3 {
			time.Sleep(25 * time.Second)
			b.Close()
			b = newDiskBench(t, fs, options)
			b.history.End("A", end)
			if f := b.search(""); len(f.Items) != 1 || f.Items[0].ID != "new0" {
				t.Errorf("%v before the end's time, found %d records, want only the new one", time.Until(end), len(f.Items))
			}
		}
		b.history.End("A", time.Now().Add(time.Second))
		if f := b.search(""); len(f.Items) != 0 {
			t.Errorf("found %d records after another end", len(f.Items))
		}
		b.Close()
	})
}

// The default history makes no file until it has something to write, and gives way to those who need its room. [I-32]
func TestOptionalDiskGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var room atomic.Int64
		room.Store(1 << 30)
		fs := vfs.NewMem()
		b := newDiskBench(t, fs, DiskOptions{MaxBytes: 1 << 20, IsOptional: true, Room: room.Load})
		defer b.Close()
		time.Sleep(2 * maintenanceInterval)
		if names, _ := fs.List("history"); len(names) > 0 || b.search("a0").Incomplete != "" {
			t.Errorf("an empty history has the files %v, or cannot be searched", names)
		}
		b.keep("a", 1000)
		if len(b.search("a0").Items) != 1 {
			t.Error("the oldest record is not on disk")
		}
		room.Store(0)
		time.Sleep(2 * maintenanceInterval)
		b.keep("b", 1)
		if size := b.store.Load().State().Bytes; size > minCapacity || b.unwritten() > 0 {
			t.Errorf("without room, it has %d bytes and has left out %d records", size, b.unwritten())
		}
	})
}
