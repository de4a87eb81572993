package keeper

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// fixture is a Keeper with a server that counts what the test tells it.
type fixture struct {
	*Keeper
	t      *testing.T
	rules  map[string][]flows.Path
	maxAge time.Duration

	lock            sync.Mutex // guards the fields below
	samples         []flows.Sample
	erasures        []drops.Erasure
	takes, warnings int
	room            int64
}

// start keeps the steps in dir, unless that is empty.
func start(t *testing.T, dir, key string) *fixture {
	x := &fixture{t: t, room: 1 << 20}
	x.Keeper = New(Server{
		Name: "S", IsConnected: func(uint64) bool { return true }, MeterBytes: func() int { return 0 },
		ListPresent: func() map[flows.Key]bool { return nil },
		MaxAge:      func() time.Duration { return x.maxAge },
		EndOf:       func(string) (never time.Time) { return never },
		ListRules:   func(account string) []flows.Path { return x.rules[account] },
		Take: func(add func([]flows.Sample)) ([]flows.Mark, bool) {
			x.do(func() {
				add(x.samples)
				x.samples = nil
				x.takes++
			})
			return nil, false
		},
		ListErasures: func(uint64) (list []drops.Erasure, _ uint64) {
			x.do(func() { list, x.erasures = x.erasures, nil })
			return list, 0
		},
	})
	t.Cleanup(x.Close)
	if dir == "" {
		return x
	}
	disk := layout.KeyedFS{FS: vfs.NoSyncFS{}}
	if key != "" {
		disk.Cipher, disk.Key = format.ChaCha, []byte(key)
	}
	x.SetFile(&File{
		Disk: disk, Dir: func() string { return dir }, Warn: func(error) { x.do(func() { x.warnings++ }) },
		Room: func() (n int64) {
			x.do(func() { n = x.room })
			return n
		},
	}, true)
	return x
}

func (x *fixture) do(f func()) {
	x.lock.Lock()
	defer x.lock.Unlock()
	f()
}

// count counts a message on a subject that is its own declared pattern.
func (x *fixture) count(account, client, subject string) {
	x.countUnder(subject, account, client, subject)
}

func (x *fixture) countUnder(declared, account, client, subject string) {
	key := flows.Key{Account: account, Role: flows.Send, Client: client, Subject: subject}
	x.add(flows.Sample{Key: key, Counts: flows.Counts{Messages: 1}, Pattern: flows.Pattern{Declared: declared}})
}

func (x *fixture) add(s flows.Sample) {
	x.do(func() { x.samples = append(x.samples, s) })
	x.Wake()
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// messages returns the messages of a period by account, client and subject, and their sum under "".
func (x *fixture) messages(q flows.Query) map[string]uint64 {
	x.t.Helper()
	if err := q.Normalize(time.Now()); err != nil {
		x.t.Fatal(err)
	}
	counts := make(map[string]uint64)
	for _, f := range testutil.Must(x.Report(&q, q.PointLength(time.Now()), func(string) bool { return true })).Flows {
		counts[f.Account+" "+f.Client+" "+f.Subject] = f.Messages
		counts[""] += f.Messages
	}
	return counts
}

func (x *fixture) expectTotal(since time.Time, want uint64) {
	x.t.Helper()
	if got := x.messages(flows.Query{Since: since})[""]; got != want {
		x.t.Errorf("%d messages since %v, want %d", got, since, want)
	}
}

func TestStepsGrowWithAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, began := start(t, "", ""), time.Now()
		for _, c := range []struct{ pause, length time.Duration }{{time.Hour, 6 * 24 * time.Hour}, {time.Minute, 26 * time.Hour}, {flows.Step, 2 * time.Hour}} {
			for range c.length / c.pause {
				x.count("A", "shop", "news")
				pass(c.pause)
			}
		}
		x.expectTotal(time.Now().Add(-time.Hour), 360)
		x.expectTotal(time.Now().Add(-3*time.Hour), 720+60)
		x.expectTotal(began, 720+26*60+140) // four hours are more than a week ago
		x.mu.Lock()
		defer x.mu.Unlock()
		if n := len(x.kept["A"]); n > 400+300+168 {
			t.Errorf("%d steps", n)
		}
	})
}

func TestIdleKeeperTakesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		x.count("A", "shop", "news")
		pass(time.Hour)
		x.do(func() {
			if x.takes != 2 { // the second finds nothing
				t.Errorf("%d takes", x.takes)
			}
		})
	})
}

func TestFloodDisplacesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		x.count("A", "shop", "news")
		for i := range 3000 {
			x.count("A", "subjects", fmt.Sprint("s", i))
		}
		for i := range 2 * maxServerFlows {
			x.count("ACDEFGHIJKLM"[i%12:][:1], fmt.Sprint("name", i), "s")
		}
		x.count("A", "shop", "news")
		x.count("B", "late", "news")
		pass(flows.Step)
		q := flows.Query{}
		if err := q.Normalize(time.Now()); err != nil {
			t.Fatal(err)
		}
		got := make(map[string]uint64)
		for _, account := range []string{"A", "B"} {
			r := testutil.Must(x.Report(&q, flows.Step, func(name string) bool { return name == account }))
			if len(r.Flows) > maxAccountFlows+1 {
				t.Errorf("%d flows", len(r.Flows))
			}
			for _, f := range r.Flows {
				got[f.Client+" "+f.Subject] = f.Messages
			}
		}
		if got["shop news"] != 2 || got["late news"] != 1 || got["subjects "+flows.Other] != 3000-maxClientFlows {
			t.Errorf("got %d, %d and %d", got["shop news"], got["late news"], got["subjects "+flows.Other])
		}
		x.expectTotal(time.Time{}, 3003+2*maxServerFlows)
		if n := len(x.Totals()); n > MaxTotals+13*(minAccountTotals+1) {
			t.Errorf("%d totals", n)
		}
	})
}

func TestLackOfRoomCostsTheLargestAccountItsDetail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, began := start(t, "", ""), time.Now()
		for i := range 180 {
			for j := range 50 {
				x.count("BUSY", "shop", fmt.Sprint("s", j))
			}
			if i%10 == 0 {
				x.count("QUIET", "shop", "news")
			}
			pass(flows.Step)
		}
		const room = 80 << 10
		x.records.Shed(room)
		x.mu.Lock()
		size, numQuiet := x.kept["BUSY"].size()+x.kept["QUIET"].size(), len(x.kept["QUIET"])
		x.mu.Unlock()
		if size > room || numQuiet != 18 {
			t.Errorf("%d bytes, and %d quiet steps", size, numQuiet)
		}
		x.expectTotal(began, 180*50+18)
		if got := x.messages(flows.Query{Since: began, Until: began.Add(time.Minute)})["BUSY shop s1"]; got != 6 {
			t.Errorf("a part of a merged step has %d messages", got)
		}
	})
}

func TestDamageCostsOnlyItsSteps(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"cut":     func(b []byte) []byte { return b[:len(b)-3] },
		"changed": func(b []byte) []byte { return bytes.Replace(b, []byte("news"), []byte("newt"), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, began := t.TempDir(), time.Now()
				run := func(want uint64) {
					x := start(t, dir, "")
					x.expectTotal(began.Add(-time.Minute), want)
					for range 3 {
						x.count("A", "shop", "news")
						pass(flows.Step)
					}
					x.Close()
				}
				run(0)
				file := filepath.Join(dir, fileName)
				if err := os.WriteFile(file, damage(testutil.Must(os.ReadFile(file))), 0o600); err != nil {
					t.Fatal(err)
				}
				run(2)
				run(5)
			})
		})
	}
}

func TestFileStaysWithinItsRoomAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 8 << 10
		dir, began := t.TempDir(), time.Now()
		x := start(t, dir, "")
		for i := range 300 {
			x.do(func() { x.room = room * int64(1-i/100%2) }) // the disk is full during the second hundred
			x.count("A", "shop", "news")
			pass(flows.Step)
			if size := testutil.Must(os.Stat(filepath.Join(dir, fileName))).Size(); size > room {
				t.Fatalf("the file has %d bytes", size)
			}
		}
		x.Close()
		if x.warnings != 1 {
			t.Errorf("%d warnings", x.warnings)
		}
		start(t, dir, "").expectTotal(began, 300)
	})
}

func TestWrongKeyLeavesTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for _, key := range []string{"right", "wrong"} {
			x := start(t, dir, key)
			x.count("A", "shop", key)
			x.Close()
		}
		if bytes.Contains(testutil.Must(os.ReadFile(filepath.Join(dir, fileName))), []byte("shop")) {
			t.Error("the file is not encrypted")
		}
		if got := start(t, dir, "right").messages(flows.Query{}); got["A shop right"] != 1 || got[""] != 1 {
			t.Errorf("got %v", got)
		}
	})
}

func TestErasureRemovesOnlyItsSubject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		x := start(t, dir, "")
		for range 2 {
			pass(flows.Step)
			x.countUnder("users.>", "A", "shop", "users.jane")
			x.countUnder("users.>", "A", "shop", "users.jane.*")
			x.countUnder("users.>", "A", "shop", "users.john")
		}
		x.do(func() { x.erasures = []drops.Erasure{drops.NewErasure("A", "S", 1, "users.jane", "")} })
		x.Sweep()
		pass(sweepDelay)
		if bytes.Contains(testutil.Must(os.ReadFile(filepath.Join(dir, fileName))), []byte("jane")) {
			t.Error("the file has the subject")
		}
		if got := x.messages(flows.Query{}); got["A shop users.john"] != 2 || got["A shop users.>"] != 4 || got[""] != 6 {
			t.Errorf("got %v", got)
		}
	})
}

func TestErasureRemovesSubjectsFromBeforeARenaming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		rule := func(kind, from, source, to, destination string) flows.Path {
			return flows.Path{Kind: kind, From: flows.Place{Account: from, Subject: source}, To: flows.Place{Account: to, Subject: destination}}
		}
		x.rules = map[string][]flows.Path{
			"A": {rule("mapping", "A", "old.*", "A", "users.*"), rule("mapping", "A", "news", "A", "users.all")},
			"B": {rule("import", "B", "users.>", "A", "users.>")},
			"C": {rule("import", "C", "b.*", "B", "users.*")},
			"D": {rule("mapping", "D", "old.*", "D", "users.*")},
		}
		staysByFlow := map[[2]string]bool{
			{"A", "new.jane"}: false, {"A", "old.jane"}: false, {"B", "users.jane"}: false, {"C", "b.jane"}: false,
			{"A", "news"}: true, {"B", "users.john"}: true, {"D", "old.jane"}: true, {"D", "users.jane"}: true,
		}
		for f := range staysByFlow {
			x.countUnder("", f[0], "shop", f[1])
		}
		erasure := drops.NewErasure("A", "S", 1, "users.jane", "")
		erasure.Transformed = "new.*"
		x.do(func() { x.erasures = []drops.Erasure{erasure} })
		x.Sweep()
		pass(sweepDelay)
		got := x.messages(flows.Query{})
		for f, stays := range staysByFlow {
			if (got[f[0]+" shop "+f[1]] == 1) != stays {
				t.Errorf("%v stays: %v; got %v", f, !stays, got)
			}
		}
	})
}

func TestFileHasOnlyDeclaredPatterns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		x := start(t, dir, "")
		x.countUnder("chat.>", "A", "web", "chat.jane")
		x.countUnder("", "A", "web", "mail.jane")
		pass(flows.Step)
		if got := x.messages(flows.Query{}); got["A web chat.jane"] != 1 || got["A web mail.jane"] != 1 {
			t.Errorf("got %v", got)
		}
		x.Close()
		expectInFile(t, dir, "jane", false)
		if got := start(t, dir, "").messages(flows.Query{}); got["A web chat.>"] != 1 || got["A web "+flows.Other] != 1 {
			t.Errorf("after a restart, got %v", got)
		}
	})
}

func expectInFile(t *testing.T, dir, text string, want bool) {
	t.Helper()
	if got := bytes.Contains(testutil.Must(os.ReadFile(filepath.Join(dir, fileName))), []byte(text)); got != want {
		t.Errorf("the file has %q: %v", text, got)
	}
}

func TestStepsOfServerAtRestEndWithTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, began := t.TempDir(), time.Now()
		x := start(t, dir, "")
		x.maxAge = time.Hour
		x.count("A", "early", "news")
		pass(30 * time.Minute)
		x.count("A", "late", "news")
		pass(25 * time.Minute)
		x.expectTotal(began, 2)
		pass(5*time.Minute + flows.Step)
		expectInFile(t, dir, "early", false)
		expectInFile(t, dir, "late", true)
		pass(30 * time.Minute)
		expectInFile(t, dir, "late", false)
		x.expectTotal(began, 0)
	})
}

// Each connection of the client has had only one subject.
func TestWordsOfManyConnectionsFold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		for i := range 1000 {
			x.countUnder("shop.>", "A", "job", fmt.Sprint("shop.w", i))
		}
		pass(flows.Step)
		if got := x.messages(flows.Query{}); len(got) != flows.MaxWords+2 || got["A job shop.>"] != 1000-flows.MaxWords {
			t.Errorf("got %v", got)
		}
	})
}

func TestHealthyFloodLeavesRoomForDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		for i := range 2 * maxAccountFlows {
			x.count("A", fmt.Sprint("app", i%5), fmt.Sprint("s", i))
		}
		x.add(flows.Sample{Key: flows.Key{Account: "A", Role: flows.Send, Client: "app1", Subject: "typo"}, Counts: flows.Counts{Messages: 1, Dropped: 1}})
		if got := x.messages(flows.Query{})["A app1 typo"]; got != 1 {
			t.Errorf("got %d", got)
		}
	})
}

func FuzzParseRecords(f *testing.F) {
	var sum flows.Sum
	sum.AddFlow(&flows.Flow{Key: flows.Key{Account: "A", Role: flows.Send, Subject: "news"}, Counts: flows.Counts{Messages: 1}})
	at := time.Unix(1e9, 0)
	s := newStep(at, at.Add(flows.Step), &sum)
	f.Add(testutil.Must(encodeRecords(map[string]steps{"A": {s, s}}, layout.KeyedFS{})))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, s, ok := parseStep(data); ok { // the checksum keeps most changes from getting this far
			s.decode()
		}
		restored, _, _ := parseRecords(data, layout.KeyedFS{})
		again, isCurrent, err := parseRecords(testutil.Must(encodeRecords(restored, layout.KeyedFS{})), layout.KeyedFS{})
		for account, l := range restored {
			isSame := slices.EqualFunc(l, again[account], func(a, b step) bool { return a.start.Equal(b.start) && bytes.Equal(a.data, b.data) })
			if err != nil || !isCurrent || !isSame {
				t.Errorf("%v has become %v, %v", l, again[account], err)
			}
		}
	})
}

func TestCallsOfStartingApplicationsLeaveRoomForTheirWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t, "", "")
		const numApps = 200
		for i := range 2 * maxAccountFlows {
			x.count("A", fmt.Sprint("app", i%numApps), fmt.Sprint("$JS.API.STREAM.INFO.S", i))
		}
		for i := range numApps {
			x.count("A", fmt.Sprint("app", i), "orders")
		}
		got := x.messages(flows.Query{})
		if got["A app199 orders"] != 1 || got["A app199 $JS.>"] != maxAccountFlows*3/2/numApps {
			t.Errorf("the last application has %d orders and %d further calls", got["A app199 orders"], got["A app199 $JS.>"])
		}
	})
}
