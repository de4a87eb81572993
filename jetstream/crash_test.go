package jetstream

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A client uses streams and consumers until a power cut or a kill at a random disk operation; this is repeated three
// times. Whatever happens to unsynced data, every acknowledged message survives, none is duplicated, none is
// redelivered after a confirmed acknowledgement, and no sequence is reused. [J-60] [J-67] [J-71] [J-72] [J-73]
func TestCrashUnderLoad(t *testing.T) {
	from, to := testutil.SeedRange(36)
	for seed := from; seed < to; seed++ {
		if err := crashUnderLoad(seed); err != nil {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, err, seed)
		}
	}
}

// errPower is the error of every disk operation once the power is off.
var errPower = errors.New("power is off")

func crashUnderLoad(seed uint64) error {
	rng := rand.New(rand.NewPCG(seed, 3))
	l := newLedger(rng, []string{"limits", "workqueue", "interest"}[seed%3])
	disk := vfs.NewMem()
	for life := range 3 {
		if err := l.runUntilDiskFails(disk, 1+rng.IntN(300), math.MaxInt, errPower); err != nil {
			return fmt.Errorf("life %d: %w\n%s", life, err, l.bench.logged)
		}
		disk = killOrCut(disk, rng)
		if err := l.restartAndAudit(disk); err != nil {
			return fmt.Errorf("after life %d: %w\n%s", life, err, l.bench.logged)
		}
	}
	return nil
}

// killOrCut returns what is left of a disk after kill -9, or more often after a power cut.
func killOrCut(disk *vfs.Mem, rng *rand.Rand) *vfs.Mem {
	if rng.IntN(3) == 0 {
		return disk.Kill()
	}
	return disk.Crash(rng)
}

// Whichever disk operation fails once under load, every acknowledged message survives a restart, and none is
// duplicated. [J-70]
func TestFaultUnderLoad(t *testing.T) {
	from, to := testutil.SeedRange(40)
	for call := 1; call <= int(to-from); call++ {
		for _, cause := range []error{vfs.ErrIO, vfs.ErrNoSpace} {
			l := newLedger(rand.New(rand.NewPCG(uint64(call), 5)), []string{"limits", "workqueue", "interest"}[call%3])
			disk := vfs.NewMem()
			err := l.runUntilDiskFails(disk, call, 1, cause)
			if err == nil {
				err = l.restartAndAudit(disk)
			}
			if err != nil {
				t.Fatalf("%v at call %d: %v\n%s", cause, call, err, l.bench.logged)
			}
		}
	}
}

// Several disk operations fail in a row, so that the recovery from the first failure fails too. The server is
// then stopped and may lose power, three times over. The guarantees of TestCrashUnderLoad still hold. [J-60]
// [J-70] [J-72]
func TestFaultsThenCrash(t *testing.T) {
	from, to := testutil.SeedRange(36)
	for seed := from; seed < to; seed++ {
		rng := rand.New(rand.NewPCG(seed, 3))
		l := newLedger(rng, []string{"limits", "workqueue", "interest"}[seed%3])
		disk := vfs.NewMem()
		for life := range 3 {
			cause := []error{vfs.ErrIO, vfs.ErrNoSpace, syscall.EMFILE}[rng.IntN(3)]
			err := l.runUntilDiskFails(disk, 1+rng.IntN(200), 1+rng.IntN(8), cause)
			if err == nil {
				disk = killOrCut(disk, rng)
				err = l.restartAndAudit(disk)
			}
			if err != nil {
				t.Fatalf("seed %d: life %d, %v: %v (MIDGE_SEED=%d runs it alone)\n%s", seed, life, cause, err, seed, l.bench.logged)
			}
		}
	}
}

// runUntilDiskFails starts a server, runs the workload until the disk fails or a fixed number of steps is done, and
// stops the server. The call argument is the number of the first disk call that fails with cause, and lasts is how many
// consecutive calls fail.
func (l *ledger) runUntilDiskFails(disk vfs.FS, call, lasts int, cause error) error {
	faults := &vfs.Faults{FS: disk}
	b, err := newBench(faults, nil)
	if err != nil {
		return err
	}
	l.bench = b
	off := make(chan struct{})
	powerOff := sync.OnceFunc(func() {
		b.shuttingDown.Store(true)
		close(off)
	})
	from := faults.Calls()
	faults.SetHook(func(n int, _ vfs.Op, _ string) error {
		if n < from+call || n-from-call >= lasts {
			return nil
		}
		powerOff()
		return cause
	})
	go func() {
		<-off
		b.stop() // all responses so far are in the inboxes
		close(b.responsesEnded)
	}()
	for range 60 {
		err = l.step()
		if err != nil { // stop here: the ledger can track only one unconfirmed removal
			break
		}
	}
	powerOff()
	<-b.responsesEnded
	for err == nil || errors.Is(err, errPoweredOff) || (cause != errPower && isAPIError(err)) {
		if len(l.responseCollectors) == 0 {
			return nil
		}
		err = l.collectResponses()
	}
	return err
}

// restartAndAudit starts a server on the given disk, checks the recovered state against the ledger, and stops the
// server.
func (l *ledger) restartAndAudit(disk vfs.FS) error {
	b, err := newBench(disk, nil)
	if err != nil {
		return err
	}
	defer b.stop()
	l.bench = b
	return l.audit()
}
