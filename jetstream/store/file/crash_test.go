package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/storetest"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// crashOptions returns sizes so small that a short log crosses every boundary.
func crashOptions(seed uint64, fs vfs.FS) Options {
	o := Options{FS: fs, Dir: "streams/x", SegmentBytes: 4096, TailBytes: 512, CacheBytes: 1, CheckpointBytes: 12000}
	switch seed % 5 {
	case 1:
		o.Compress = true
	case 2:
		o.Cipher, o.Key = AESGCM, testKey
	case 3:
		o.Cipher, o.Key, o.Compress = ChaCha, testKey, true
	}
	return o
}

// TestCrashAnywhere: for random operations, whatever call to the disk a loss of
// power follows, and whatever became of what had not been synced, the stream
// recovers to the last committed batch or to the one under way, whole; every
// acknowledged operation is there, nothing else is, and nothing is damaged.
// [J-60] [J-63] [J-65] [J-71] [J-72] [J-73]
func TestCrashAnywhere(t *testing.T) {
	from, to := testutil.Seeds(300)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		if err := crashOnce(seed); err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
	}
}

// errPower is the fault after which everything fails: the power is off.
var errPower = errors.New("power is off")

func crashOnce(seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 11))
	disk := vfs.NewMem()
	model := storetest.NewModel(1, store.FileMsgBytes)
	runner := storetest.NewRunner(seed, nil, model)
	// Several lives, each ended by a crash during one of its disk calls.
	for life := range 3 {
		faults := &vfs.Faults{FS: disk}
		off := 1 + rng.IntN(250)
		var wreck *vfs.Mem
		faults.Hook = func(n int, _ vfs.Op, _ string) error {
			if n < off {
				return nil
			}
			if wreck == nil {
				wreck = disk.Crash(rng)
			}
			return errPower
		}
		committed, pending, err := liveUntil(crashOptions(seed, faults), runner, model)
		if err != nil {
			return fmt.Errorf("life %d: %w", life, err)
		}
		if wreck == nil {
			wreck = disk.Crash(rng)
		}
		disk = wreck
		model, _, err = recovered(crashOptions(seed, disk), committed, pending)
		if err != nil {
			return fmt.Errorf("life %d, power off at call %d: %w", life, off, err)
		}
		runner.Model = model
	}
	return nil
}

// liveUntil runs random operations until the disk fails or enough were done. It returns the model as of the
// last acknowledged commit and, if one was under way, as of that.
func liveUntil(o Options, runner *storetest.Runner, model *storetest.Model) (committed, pending *storetest.Model, err error) {
	committed = model.Clone()
	o.Limits = model.Limits
	s, err := Open(o)
	if err != nil {
		return committed, nil, offOr(err)
	}
	runner.Stream = s
	for range 60 {
		if err := runner.Step(); err != nil {
			// Consumers cannot say that the stream has failed; Sync can.
			if serr := s.Sync(); serr != nil {
				err = serr
			}
			return committed, model, offOr(err)
		}
		if runner.Rand.IntN(3) > 0 {
			continue
		}
		if err := runner.Commit(); err != nil {
			return committed, model, offOr(err)
		}
		committed = model.Clone()
		if runner.Rand.IntN(6) == 0 {
			if _, err := s.Maintain(0); err != nil {
				return committed, nil, offOr(err)
			}
		}
	}
	if runner.Rand.IntN(2) == 0 {
		err := s.Close() // commits what is staged
		if err == nil {
			return model.Clone(), nil, nil
		}
		return committed, model, offOr(err)
	}
	return committed, model, nil
}

// offOr keeps an error unless it comes from the power being off, or from the
// process being killed.
func offOr(err error) error {
	if errors.Is(err, errPower) || errors.As(err, new(vfs.Killed)) || errors.Is(err, store.ErrFailed) {
		return nil
	}
	return err
}

// TestKillAnywhere: a process that is killed, at whatever call to the disk and
// with its last write cut short at a page, has lost nothing that was written. What
// had not got there was not acknowledged: it leaves no trace, not even a gap in the
// sequences. What the next process has found survives a loss of power. [J-60] [J-65]
func TestKillAnywhere(t *testing.T) {
	from, to := testutil.Seeds(100)
	torn := 0
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		for _, level := range []SyncLevel{SyncAlways, SyncInterval} {
			n, err := killOnce(seed, level)
			if err != nil {
				t.Fatalf("seed %d, level %d: %v (MIDGE_SEED=%d runs it alone)", seed, level, err, seed)
			}
			torn += n
		}
	}
	if t.Logf("%d unfinished writes", torn); torn == 0 && to-from >= 100 { // a few seeds may have none
		t.Error("no kill was in the middle of a write")
	}
}

// A kill during the blanking of a message that is followed by skipped sequences is not damage. This seed
// produces one.
func TestKilledWhileErasing(t *testing.T) {
	if _, err := killOnce(1797771818, SyncAlways); err != nil {
		t.Error(err)
	}
}

// Nor is it when a purge in the same batch would have removed the message, too.
func TestKilledWhileErasingBeforeAPurge(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1798229731)
	if _, err := killOnce(1798229731, SyncInterval); err != nil {
		t.Error(err)
	}
}

func killOnce(seed uint64, level SyncLevel) (torn int, err error) {
	rng := rand.New(rand.NewPCG(seed, 17))
	disk := vfs.NewMem()
	model := storetest.NewModel(1, store.FileMsgBytes)
	runner := storetest.NewRunner(seed, nil, model)
	options := func(fs vfs.FS) Options {
		o := crashOptions(seed, fs)
		o.Sync, o.SegmentBytes = level, 32<<10 // several pages
		return o
	}
	for life := range 3 {
		faults := &vfs.Faults{FS: disk}
		off := 1 + rng.IntN(250)
		var wreck *vfs.Mem
		dead := false
		faults.Hook = func(n int, op vfs.Op, _ string) error {
			switch {
			case n < off || !dead && op != vfs.OpWrite && rng.IntN(8) > 0:
				return nil
			case !dead:
				dead = true
				return vfs.Killed{Pages: 1 + rng.IntN(2)}
			case wreck == nil:
				wreck = disk.Kill()
			}
			return vfs.Killed{}
		}
		committed, pending, err := liveUntil(options(faults), runner, model)
		if err != nil {
			return torn, fmt.Errorf("life %d: %w", life, err)
		}
		if wreck == nil {
			wreck = disk.Kill()
		}
		disk = wreck
		var rec Recovery
		if model, rec, err = recovered(options(disk), committed, pending); err != nil {
			return torn, fmt.Errorf("life %d, killed at call %d: %w", life, off, err)
		}
		if rec.Torn != nil {
			torn++
		}
		if rec.Skipped > 0 {
			return torn, fmt.Errorf("life %d, killed at call %d: %d sequences are left out, %+v", life, off, rec.Skipped, rec.Torn)
		}
		runner.Model = model
		if _, _, err := recovered(options(disk.Crash(rand.New(rand.NewPCG(seed, 18)))), model, nil); err != nil {
			return torn, fmt.Errorf("life %d, killed at call %d, started again, and the power is cut: %w", life, off, err)
		}
	}
	return torn, nil
}

// A batch may hold more consumer changes than the space preallocated for it. Its file must not be taken for
// a truncated one, which would skip all the sequences that it might have held.
func TestKillAfterLongBatch(t *testing.T) {
	disk := vfs.NewMem()
	o := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.Consumer("c")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Append([]store.Record{{Time: 1, Subject: []byte("a")}}, false); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(2 * batchReserveBytes / 3) { // three bytes each, at least
		c.Deliver(store.Delivery{ConsumerSeq: i + 1, StreamSeq: 1, Time: int64(i), Count: i + 1}, false)
	}
	if err := s.Commit(1); err != nil {
		t.Fatal(err)
	}
	o.FS = disk.Clone()
	again, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if st, torn := again.State(), again.Recovery().Torn; torn != nil || st.LastSeq != 1 {
		t.Errorf("last sequence %d, %+v", st.LastSeq, torn)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// recovered opens what a crash has left and returns which model it is.
func recovered(o Options, committed, pending *storetest.Model) (*storetest.Model, Recovery, error) {
	s, err := Open(o)
	if err != nil {
		return nil, Recovery{}, fmt.Errorf("recover: %w", err)
	}
	if d := s.Recovery().Damage; len(d) > 0 {
		return nil, Recovery{}, fmt.Errorf("a crash was taken for damage: %v", d)
	}
	if l := s.State().Lost; l.Count > 0 {
		return nil, Recovery{}, fmt.Errorf("a crash has lost messages: %+v", l)
	}
	rec := s.Recovery()
	var result error
	for _, m := range []*storetest.Model{committed, pending} {
		if m == nil {
			continue
		}
		m := m.Clone()
		// Sequences of an unfinished batch may be skipped.
		m.Next += rec.Skipped
		err := m.Check(s)
		if err == nil {
			return m, rec, s.Close()
		}
		result = errors.Join(result, err)
	}
	return nil, rec, result
}

// TestCrashAtLowerLevels: at the levels that acknowledge early, a loss of power
// may cost messages; but the stream opens, what it holds is right, what is gone
// is not given to other messages, and after a mere kill nothing that was written
// is gone. [J-62] [J-67]
func TestCrashAtLowerLevels(t *testing.T) {
	from, to := testutil.Seeds(200)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		for _, level := range []SyncLevel{SyncInterval, SyncAsync} {
			if err := crashLow(seed, level); err != nil {
				t.Fatalf("seed %d, level %d: %v (MIDGE_SEED=%d runs it alone)", seed, level, err, seed)
			}
		}
	}
}

func crashLow(seed uint64, level SyncLevel) error {
	rng := rand.New(rand.NewPCG(seed, 13))
	disk := vfs.NewMem()
	o := crashOptions(seed, disk)
	o.Sync = level
	s, err := Open(o)
	if err != nil {
		return err
	}
	payloads := map[uint64]string{}
	for i := range 150 {
		recs := make([]store.Record, 1+rng.IntN(5))
		for k := range recs {
			recs[k] = store.Record{Time: int64(i), Subject: fmt.Appendf(nil, "a.%d", k), Payload: fmt.Appendf(nil, "%d.%d%60s", i, k, "")}
		}
		if _, err := s.Append(recs, false); err != nil {
			return err
		}
		if err := s.Commit(uint64(i)); err != nil {
			return err
		}
		for k := range recs {
			payloads[recs[k].Seq] = string(recs[k].Payload)
		}
		if rng.IntN(50) == 0 {
			if err := s.Sync(); err != nil {
				return err
			}
		}
	}
	next := s.State().LastSeq + 1
	if err := checkLow(disk.Clone(), o, payloads, next, false); err != nil {
		return fmt.Errorf("killed with messages in memory: %w", err)
	}
	if err := s.Flush(); err != nil {
		return err
	}
	for _, kill := range []bool{true, false} {
		wreck := disk.Clone()
		if !kill {
			wreck = disk.Crash(rng)
		}
		if err := checkLow(wreck, o, payloads, next, kill); err != nil {
			return fmt.Errorf("kill %v: %w", kill, err)
		}
	}
	return s.Close()
}

func checkLow(wreck *vfs.Mem, o Options, payloads map[uint64]string, next uint64, kill bool) error {
	o.FS = wreck
	s, err := Open(o)
	if err != nil {
		return err
	}
	var r store.Record
	for seq, want := range payloads {
		err := s.Load(seq, &r)
		if err == nil && string(r.Payload) != want {
			return fmt.Errorf("message %d has another payload", seq)
		}
		if err != nil && kill {
			return fmt.Errorf("message %d: %w", seq, err)
		}
	}
	// An async stream cannot know that nothing was in memory.
	if got := s.State().LastSeq + 1; got < next || kill && got != next && o.Sync == SyncInterval {
		return fmt.Errorf("next sequence is %d, %d were acknowledged", got, next-1)
	}
	return s.Close()
}
