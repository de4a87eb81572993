package journal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// smallOptions returns options with size limits so low that even a short test exceeds all of them.
func smallOptions(fs vfs.FS) Options {
	return Options{
		Store:       file.Options{FS: fs, Dir: "journal", SegmentBytes: 4096, TailBytes: 512, CacheBytes: 1, CheckpointBytes: 12000},
		RecentBytes: 2000,
	}
}

func mustOpen(t *testing.T, o Options) *Journal {
	t.Helper()
	j, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func mustCreate(t *testing.T, j *Journal, name string) *Log {
	t.Helper()
	l, err := j.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// flush writes and finishes the journal's next batch, if there is one.
func flush(j *Journal) error {
	b := j.TakeBatch()
	if b == nil {
		return nil
	}
	if err := b.Write(); err != nil {
		return err
	}
	j.FinishBatch(b)
	return nil
}

func makeEntries(first, term uint64, data ...string) []Entry {
	list := make([]Entry, len(data))
	for i, d := range data {
		list[i] = Entry{LogPosition: LogPosition{first + uint64(i), term}, Kind: 1, Data: []byte(d)}
	}
	return list
}

// formatLog formats a log's base, entries and state as a string.
func formatLog(l *Log) string {
	b := fmt.Appendf(nil, "%d/%d:", l.LastCompacted().Index, l.LastCompacted().Term)
	if l.LastPosition().Index > l.LastCompacted().Index {
		list, err := l.Entries(l.LastCompacted().Index+1, l.LastPosition().Index, 1<<30)
		if err != nil {
			return err.Error()
		}
		for _, e := range list {
			b = fmt.Appendf(b, " %d/%d=%s", e.Index, e.Term, e.Data)
		}
	}
	return string(fmt.Appendf(b, " (%s)", l.State()))
}

func TestLogsSurviveReopening(t *testing.T) {
	disk := vfs.NewMem()
	j := mustOpen(t, smallOptions(disk))
	a, b := mustCreate(t, j, "a"), mustCreate(t, j, "b")
	step := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	step(a.Append(makeEntries(1, 1, "one", "two", "three")))
	b.SetState([]byte("voted"))
	step(b.Append(nil))
	step(flush(j))
	step(a.Append(makeEntries(3, 2, "other", "four"))) // replaces the entry "three"
	step(a.Compact(1, []byte("cut")))
	step(flush(j))
	gone := mustCreate(t, j, "gone")
	step(gone.Append(makeEntries(1, 1, "x")))
	step(flush(j))
	j.Remove("gone")
	step(flush(j))

	want := "1/1: 2/1=two 3/2=other 4/2=four (cut)"
	if got := formatLog(a); got != want {
		t.Errorf("log is %s, want %s", got, want)
	}
	step(j.Close())
	j = mustOpen(t, smallOptions(disk))
	if got := formatLog(j.Log("a")); got != want {
		t.Errorf("log came back as %s, want %s", got, want)
	}
	if got := formatLog(j.Log("b")); got != "0/0: (voted)" {
		t.Errorf("log without entries came back as %s", got)
	}
	if j.Log("gone") != nil || len(j.LogNames()) != 2 {
		t.Errorf("logs are %q, the removed one is back", j.LogNames())
	}
	if _, err := j.Log("a").Entries(1, 2, 100); !errors.Is(err, ErrCompacted) {
		t.Errorf("reading what was compacted: %v", err)
	}
	if err := j.Log("a").Append(makeEntries(9, 2, "gap")); err == nil {
		t.Error("an entry was appended behind a gap")
	}
	step(j.Close())
}

// Unsynced entries survive a killed process. A power loss drops some of them, always from the end, and nothing
// that was synced.
func TestUnsyncedEntries(t *testing.T) {
	from, to := testutil.SeedRange(40)
	lost := 0
	for seed := from; seed < to; seed++ {
		rng := rand.New(rand.NewPCG(seed, 4))
		disk := vfs.NewMem()
		o := smallOptions(disk)
		o.Unsynced = true
		j := mustOpen(t, o)
		l := mustCreate(t, j, "a")
		synced := uint64(0)
		for i := uint64(1); i <= 60; i++ {
			data := makeEntries(i, 1, fmt.Sprint("entry ", i, string(make([]byte, rng.IntN(200)))))
			err := l.AppendUnsynced(data)
			if b := j.TakeBatch(); err != nil || b.Write() != nil {
				t.Fatal(err)
			} else {
				j.FinishBatch(b)
			}
			if rng.IntN(20) == 0 {
				if err := j.Sync(); err != nil {
					t.Fatal(err)
				}
				synced = i
			}
		}
		if j.SyncedSeq() < synced {
			t.Errorf("seed %d: the journal has synced %d records, and says %d", seed, synced, j.SyncedSeq())
		}
		killed, powerless := smallOptions(disk.Clone()), smallOptions(disk.Crash(rng))
		if got := mustOpen(t, killed).Log("a").LastPosition().Index; got != 60 {
			t.Errorf("seed %d: a killed process leaves %d entries", seed, got)
		}
		l = mustOpen(t, powerless).Log("a")
		left := uint64(0)
		if l != nil {
			left = l.LastPosition().Index
		}
		if left < synced {
			t.Errorf("seed %d: %d entries were synced, %d are left", seed, synced, left)
		}
		if left > 0 {
			if list, err := l.Entries(1, left, 1<<30); err != nil || uint64(len(list)) != left {
				t.Errorf("seed %d: of %d entries %d can be read: %v", seed, left, len(list), err)
			}
		}
		if left < 60 {
			lost++
		}
	}
	if lost == 0 {
		t.Error("no power loss has cost anything")
	}
}

// A write to a full disk can be retried, and loses nothing.
func TestFullDisk(t *testing.T) {
	full := true
	faults := &vfs.Faults{FS: vfs.NewMem()}
	j := mustOpen(t, smallOptions(faults))
	l := mustCreate(t, j, "a")
	if err := errors.Join(l.Append(makeEntries(1, 1, "one")), flush(j)); err != nil {
		t.Fatal(err)
	}
	faults.SetHook(func(_ int, op vfs.Op, _ string) error {
		if full && (op == vfs.OpWrite || op == vfs.OpCreate) {
			return vfs.ErrNoSpace
		}
		return nil
	})
	if err := errors.Join(l.Append(makeEntries(2, 1, "two")), l.Compact(1, nil)); err != nil {
		t.Fatal(err)
	}
	b := j.TakeBatch()
	if err := b.Write(); !errors.Is(err, store.ErrFull) {
		t.Fatalf("writing to a full disk: %v", err)
	}
	full = false
	if err := b.Write(); err != nil {
		t.Fatalf("writing again: %v", err)
	}
	j.FinishBatch(b)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if got := formatLog(mustOpen(t, smallOptions(faults)).Log("a")); got != "1/1: 2/1=two ()" {
		t.Errorf("log is %s", got)
	}
}

// No matter which byte is damaged, the journal either reports the damage or has all its records.
func TestDamageIsNoticed(t *testing.T) {
	disk := vfs.NewMem()
	j := mustOpen(t, smallOptions(disk))
	a, b := mustCreate(t, j, "a"), mustCreate(t, j, "b")
	for i := range uint64(40) {
		if err := errors.Join(a.Append(makeEntries(i+1, 1, "entry of a")), b.Append(makeEntries(i+1, 1, "entry of b")), flush(j)); err != nil {
			t.Fatal(err)
		}
	}
	want := formatLog(a) + formatLog(b)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	noticed := 0
	for _, name := range disk.Files() {
		for at := 0; at < len(disk.Bytes(name)); at += 97 {
			wreck := disk.Clone()
			wreck.Bytes(name)[at] ^= 0x10
			j, err := Open(smallOptions(wreck))
			if errors.Is(err, ErrDamaged) {
				noticed++
				continue
			}
			if err != nil {
				t.Fatalf("%s, byte %d: %v", name, at, err)
			}
			if got := formatLog(j.Log("a")) + formatLog(j.Log("b")); got != want {
				t.Fatalf("%s, byte %d: logs are %s", name, at, got)
			}
		}
	}
	if noticed == 0 {
		t.Error("no damage was noticed")
	}
	to, err := Quarantine(disk, "journal")
	if err != nil || to != "journal.old-1" {
		t.Fatalf("quarantined as %q: %v", to, err)
	}
	if j := mustOpen(t, smallOptions(disk)); len(j.LogNames()) != 0 {
		t.Errorf("new journal has %q", j.LogNames())
	}
}

// modelLog is the expected content of a log, with its entries in a plain slice.
type modelLog struct {
	base    LogPosition
	entries []Entry
	state   string
}

func (m *modelLog) last() LogPosition {
	if n := len(m.entries); n > 0 {
		return m.entries[n-1].LogPosition
	}
	return m.base
}

func (m *modelLog) check(l *Log) error {
	if l == nil {
		return errors.New("log is missing")
	}
	if l.LastCompacted() != m.base || l.LastPosition() != m.last() || string(l.State()) != m.state {
		return fmt.Errorf("log is %v to %v %q, want %v to %v %q", l.LastCompacted(), l.LastPosition(), l.State(), m.base, m.last(), m.state)
	}
	for at := 0; at < len(m.entries); {
		got, err := l.Entries(m.entries[at].Index, m.last().Index, 700)
		if err != nil {
			return err
		}
		for _, e := range got {
			if w := m.entries[at]; e.LogPosition != w.LogPosition || e.Kind != w.Kind || !bytes.Equal(e.Data, w.Data) {
				return fmt.Errorf("entry %v is %v", w.LogPosition, e.LogPosition)
			}
			at++
		}
	}
	return nil
}

type model map[string]modelLog

func (m model) clone() model {
	c := model{}
	for name, l := range m {
		l.entries = slices.Clone(l.entries)
		c[name] = l
	}
	return c
}

func (m model) check(j *Journal) error {
	if len(j.LogNames()) != len(m) {
		return fmt.Errorf("logs are %q, want %d", j.LogNames(), len(m))
	}
	for name, l := range m {
		if err := l.check(j.Log(name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// step applies the same random operation to the journal and to the model.
func (m model) step(rng *rand.Rand, j *Journal) error {
	name := string(rune('a' + rng.IntN(4)))
	l, err := j.Create(name)
	if err != nil {
		return err
	}
	x := m[name]
	state := fmt.Sprint("state ", rng.IntN(1000))
	switch k := rng.IntN(20); {
	case k < 14:
		first := x.last().Index + 1
		if n := len(x.entries); n > 0 && rng.IntN(4) == 0 { // a new leader overwrites entries
			first = x.entries[rng.IntN(n)].Index
		}
		list := make([]Entry, 1+rng.IntN(4))
		for i := range list {
			list[i] = Entry{LogPosition: LogPosition{first + uint64(i), x.last().Term + 1}, Kind: byte(rng.IntN(3)), Data: make([]byte, rng.IntN(300))}
			list[i].Data = append(list[i].Data, name...)
		}
		x.entries = append(x.entries[:first-x.base.Index-1:first-x.base.Index-1], list...)
		l.SetState([]byte(state))
		err = l.Append(list)
	case k < 17:
		n := rng.IntN(len(x.entries) + 1)
		if n > 0 {
			x.base = x.entries[n-1].LogPosition
		}
		x.entries = x.entries[n:]
		err = l.Compact(x.base.Index, []byte(state))
	case k < 18:
		x = modelLog{base: LogPosition{x.last().Index + uint64(rng.IntN(5)), x.last().Term + 1}}
		if rng.IntN(3) == 0 {
			x.base = LogPosition{}
		}
		err = l.Reset(x.base, []byte(state))
	case k < 19:
		j.Remove(name)
		delete(m, name)
		return nil
	case rng.IntN(2) == 0:
		n := rng.IntN(len(x.entries) + 1)
		x.entries = x.entries[:n:n]
		err = l.TruncateAfter(x.last().Index, []byte(state))
	default:
		l.SetState([]byte(state))
		err = l.Append(nil)
	}
	x.state = state
	m[name] = x
	return err
}

var errPower = errors.New("power is off")

// runCrashSeed runs the test for one seed. It opens the same journal several times, applies random operations, and ends
// each run with a power loss during a random disk operation.
func runCrashSeed(seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 5))
	disk := vfs.NewMem()
	durable := model{}
	for life := range 4 {
		off, wreck := 1+rng.IntN(250), (*vfs.Mem)(nil)
		faults := &vfs.Faults{FS: disk}
		faults.Hook = func(n int, _ vfs.Op, _ string) error {
			if n < off {
				return nil
			}
			if wreck == nil {
				wreck = disk.Crash(rng)
			}
			return errPower
		}
		under := durable // the model including the batch being written
		place := uint64(0)
		j, err := Open(smallOptions(faults))
		for err == nil {
			now := under.clone()
			for range 1 + rng.IntN(5) {
				if err := now.step(rng, j); err != nil && !errors.Is(err, errPower) {
					return fmt.Errorf("life %d: %w", life, err)
				}
			}
			under = now
			err = flush(j)
			if err != nil {
				break
			}
			durable, place = under, j.SyncedSeq()
			if rng.IntN(8) == 0 {
				err = j.Maintain()
			}
			if cerr := durable.check(j); cerr != nil && wreck == nil {
				return fmt.Errorf("life %d: %w", life, cerr)
			}
		}
		if !errors.Is(err, errPower) {
			return fmt.Errorf("life %d: %w", life, err)
		}
		disk = wreck
		j, err = Open(smallOptions(disk))
		if err != nil {
			return fmt.Errorf("life %d, power off at call %d: %w", life, off, err)
		}
		if err := durable.check(j); err != nil {
			if uerr := under.check(j); uerr != nil {
				return fmt.Errorf("life %d, power off at call %d: %w; or with the batch under way: %w", life, off, err, uerr)
			}
			durable = under
		}
		if j.SyncedSeq() < place {
			return fmt.Errorf("life %d: place is %d, and was %d", life, j.SyncedSeq(), place)
		}
		if err := j.Close(); err != nil {
			return err
		}
	}
	return nil
}

// After a power loss at any disk operation, every finished batch is present, the one being written is present
// whole or not at all, and no damage is reported.
func TestCrashAnywhere(t *testing.T) {
	from, to := testutil.SeedRange(100)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		if err := runCrashSeed(seed); err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add(appendRecord(nil, &recordContent{base: LogPosition{3, 1}, state: []byte("state"), entries: makeEntries(4, 2, "four", "")}))
	f.Add(appendRecord(nil, &recordContent{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := parseRecord(b)
		if err != nil {
			return
		}
		again, err := parseRecord(appendRecord(nil, &c))
		if err != nil || fmt.Sprint(again) != fmt.Sprint(c) {
			t.Errorf("%v was written and read as %v: %v", c, again, err)
		}
	})
}
