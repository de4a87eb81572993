package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// crashOptions returns options with sizes so small that even a short log exceeds the limits for segments, the in-memory
// tail, the cache and checkpoints. The seed selects compression and encryption.
func crashOptions(seed uint64, fs vfs.FS) Options {
	o := Options{FS: fs, Dir: "streams/x", SegmentBytes: 4096, TailBytes: 512, CacheBytes: 1, CheckpointBytes: 12000}
	if seed%2 == 1 {
		o.Go = func(string, func()) {} // each job runs as late as possible: when the store waits for it
	}
	switch seed % 5 {
	case 1:
		o.Compress = true
	case 2:
		o.Cipher, o.Key = AESGCM, testKey
	case 3:
		o.Cipher = ChaCha
		o.Key = testKey
		o.Compress = true
	}
	return o
}

// TestCrashAnywhere runs random operations and cuts the power at a random disk call, with a random outcome for the
// unsynced writes. The stream must recover to the end of either the last committed batch or the batch in progress. It
// must have every acknowledged operation, no partial batch, and no damage. [J-60] [J-63] [J-65] [J-71] [J-72] [J-73]
func TestCrashAnywhere(t *testing.T) {
	from, to := testutil.SeedRange(100)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		if err := crashOnce(seed); err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
	}
}

// errPowerLoss is the error that every disk call returns after a simulated power loss.
var errPowerLoss = errors.New("power is off")

func crashOnce(seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 11))
	disk := vfs.NewMem()
	model := storetest.NewModel(1, store.FileMsgBytes)
	runner := storetest.NewRunner(seed, nil, model)
	// Run the store several times on the same disk. Each run ends with a power loss during a disk call.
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
			runner.ReadsMayFail = true
			return errPowerLoss
		}
		committed, pending, err := runUntilCrash(crashOptions(seed, faults), runner, model)
		if err != nil {
			return fmt.Errorf("life %d: %w", life, err)
		}
		if wreck == nil {
			wreck = disk.Crash(rng)
		}
		disk, runner.ReadsMayFail = wreck, false
		model, _, err = recoverAndMatchModel(crashOptions(seed, disk), committed, pending)
		if err != nil {
			return fmt.Errorf("life %d, power off at call %d: %w", life, off, err)
		}
		runner.Model = model
	}
	return nil
}

// runUntilCrash runs random operations until the disk fails or 60 have been done. It returns two models of the expected
// contents: committed is as of the last acknowledged commit, and pending includes the batch in progress. pending is nil
// if no batch can be in progress.
func runUntilCrash(o Options, runner *storetest.Runner, model *storetest.Model) (committed, pending *storetest.Model, err error) {
	committed = model.Clone()
	o.Limits = model.Limits
	s, err := Open(o)
	if err != nil {
		return committed, nil, ignoreCrashError(err)
	}
	runner.Stream = s
	for range 60 {
		if err := runner.Step(); err != nil {
			// A consumer's methods return no error when the store has failed, so get that error from Sync.
			if serr := s.Sync(); serr != nil {
				err = serr
			}
			return committed, model, ignoreCrashError(err)
		}
		if runner.Rand.IntN(3) > 0 {
			continue
		}
		if err := runner.Commit(); err != nil {
			return committed, model, ignoreCrashError(err)
		}
		committed = model.Clone()
		if runner.Rand.IntN(6) == 0 {
			if _, err := s.Maintain(0); err != nil {
				return committed, nil, ignoreCrashError(err)
			}
		}
	}
	if runner.Rand.IntN(2) == 0 {
		err := s.Close() // commits what is staged
		if err == nil {
			return model.Clone(), nil, nil
		}
		return committed, model, ignoreCrashError(err)
	}
	return committed, model, nil
}

// ignoreCrashError returns nil if err comes from a simulated power loss or kill. It returns any other error unchanged.
func ignoreCrashError(err error) error {
	if errors.Is(err, errPowerLoss) || errors.As(err, new(vfs.Killed)) || errors.Is(err, store.ErrFailed) {
		return nil
	}
	return err
}

// TestKillAnywhere kills the process at a random disk call, cutting its last write short at a page boundary. Nothing
// that was completely written may be lost. The unwritten changes were not acknowledged, and must leave no trace, not
// even a gap in the sequences. The state that the next process recovers must survive a power loss. [J-60] [J-65]
func TestKillAnywhere(t *testing.T) {
	from, to := testutil.SeedRange(30)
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
	t.Logf("%d unfinished writes", torn)
	if torn == 0 && to-from >= 100 { // a few seeds may have none
		t.Error("no kill was in the middle of a write")
	}
}

// A kill while an erased message is being overwritten is not reported as damage, even if skipped sequences follow the
// message. This seed produces such a kill.
func TestKilledWhileErasing(t *testing.T) {
	if _, err := killOnce(1797771818, SyncAlways); err != nil {
		t.Error(err)
	}
}

// A kill while an erased message is being overwritten is not reported as damage, even if a purge in the same batch
// would also have removed the message.
func TestKilledWhileErasingBeforeAPurge(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1798229731)
	if _, err := killOnce(1798229731, SyncInterval); err != nil {
		t.Error(err)
	}
}

// The messages behind an index that a power failure has damaged are not listed as deleted. This seed damages one.
func TestDamagedIndexHidesNoMessage(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1798596707)
	if _, err := killOnce(1798596707, SyncInterval); err != nil {
		t.Error(err)
	}
}

func killOnce(seed uint64, level SyncLevel) (torn int, err error) {
	rng := rand.New(rand.NewPCG(seed, 17))
	disk := vfs.NewMem()
	model := storetest.NewModel(1, store.FileMsgBytes)
	runner := storetest.NewRunner(seed, nil, model)
	runner.ReadsMayFail = true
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
			case n < off || (!dead && op != vfs.OpWrite && rng.IntN(8) > 0):
				return nil
			case !dead:
				dead = true
				return vfs.Killed{Pages: 1 + rng.IntN(2)}
			case wreck == nil:
				wreck = disk.Kill()
			}
			return vfs.Killed{}
		}
		committed, pending, err := runUntilCrash(options(faults), runner, model)
		if err != nil {
			return torn, fmt.Errorf("life %d: %w", life, err)
		}
		if wreck == nil {
			wreck = disk.Kill()
		}
		disk = wreck
		var rec Recovery
		model, rec, err = recoverAndMatchModel(options(disk), committed, pending)
		if err != nil {
			return torn, fmt.Errorf("life %d, killed at call %d: %w", life, off, err)
		}
		if rec.Torn != nil {
			torn++
		}
		if rec.Skipped > 0 {
			return torn, fmt.Errorf("life %d, killed at call %d: %d sequences are left out, %+v", life, off, rec.Skipped, rec.Torn)
		}
		runner.Model = model
		if _, _, err := recoverAndMatchModel(options(disk.Crash(rand.New(rand.NewPCG(seed, 18)))), model, nil); err != nil {
			return torn, fmt.Errorf("life %d, killed at call %d, started again, and the power is cut: %w", life, off, err)
		}
	}
	return torn, nil
}

// A batch may hold more consumer changes than fit into the space preallocated for it. Recovery must not mistake the
// segment's file for a truncated one, because it would then skip all the sequences that the file might have held.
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

// recoverAndMatchModel opens the store after a crash, and returns the model, committed or pending, that matches its
// contents. It fails if neither matches, or if the store reports damage.
func recoverAndMatchModel(o Options, committed, pending *storetest.Model) (*storetest.Model, Recovery, error) {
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

// At the sync levels that acknowledge before syncing, a power loss may lose messages. The stream must still open, its
// remaining messages must be correct, and the sequences of the lost messages must not be reused. A kill without a power
// loss must lose nothing that was written. [J-62] [J-67]
func TestCrashAtWeakerSyncLevels(t *testing.T) {
	from, to := testutil.SeedRange(20)
	for seed := from; seed < to; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		for _, level := range []SyncLevel{SyncInterval, SyncAsync} {
			if err := crashAtWeakSyncLevel(seed, level); err != nil {
				t.Fatalf("seed %d, level %d: %v (MIDGE_SEED=%d runs it alone)", seed, level, err, seed)
			}
		}
	}
}

func crashAtWeakSyncLevel(seed uint64, level SyncLevel) error {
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
	if err := checkWeakSyncRecovery(disk.Clone(), o, payloads, next, false); err != nil {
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
		if err := checkWeakSyncRecovery(wreck, o, payloads, next, kill); err != nil {
			return fmt.Errorf("kill %v: %w", kill, err)
		}
	}
	return s.Close()
}

func checkWeakSyncRecovery(wreck *vfs.Mem, o Options, payloads map[uint64]string, next uint64, kill bool) error {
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
	// A SyncAsync stream may skip sequences even after a kill, because recovery cannot tell whether messages were still
	// in memory.
	if got := s.State().LastSeq + 1; got < next || (kill && got != next && o.Sync == SyncInterval) {
		return fmt.Errorf("next sequence is %d, %d were acknowledged", got, next-1)
	}
	return s.Close()
}
