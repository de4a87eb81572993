package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

func afterStart(o DiskOptions) DiskOptions {
	started := make(chan struct{})
	close(started)
	o.Started = started
	return o
}

// A time without failures belongs to the history too, after any number of restarts. A search names the last. [I-32]
func TestQuietHistoryKeepsItsBeginning(t *testing.T) {
	for _, isOptional := range []bool{false, true} {
		for _, uptime := range []time.Duration{time.Millisecond, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				fs, o := vfs.NewMem(), afterStart(DiskOptions{MaxBytes: 1 << 20, IsOptional: isOptional})
				began := time.Now()
				for run, numRecords := range []int{0, 0, 1, 0} {
					b, started := newDiskBench(t, fs, o), time.Now()
					<-time.After(uptime)
					if numRecords > 0 {
						b.keep("a", numRecords)
					}
					if f := b.search(""); !f.Since.Equal(began) || f.Incomplete != "" || len(f.Items) != run/2 {
						t.Errorf("optional %v, run %d of %v: found %+v, want it since %v", isOptional, run, uptime, f, began)
					}
					if got := b.search("").Restarted; got.Equal(started) != (run > 0) {
						t.Errorf("optional %v, run %d of %v: restarted at %v", isOptional, run, uptime, got)
					}
					b.Close()
				}
			})
		}
	}
}

// The beginning is stored while the server runs, so that a crash does not lose it. It is no record that could expire.
func TestBeginningOutlastsMaxAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxAge = time.Minute
		b := newDiskBench(t, vfs.NewMem(), afterStart(DiskOptions{MaxBytes: 1 << 20, MaxAge: maxAge}))
		defer b.Close()
		<-time.After(2 * maxAge)
		b.keep("a", 1)
		if !isBeginning(b.store.Load(), 1) {
			t.Error("the store lacks its beginning")
		}
		if age := time.Since(b.search("").Since); age != maxAge {
			t.Errorf("the search goes back %v, want %v", age, maxAge)
		}
	})
}

func TestRefusedStartLeavesNoHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		b := newDiskBench(t, fs, DiskOptions{MaxBytes: 1 << 20, IsOptional: true, Started: make(chan struct{})})
		<-time.After(time.Minute)
		b.Close()
		if names, _ := fs.List("history"); len(names) > 0 {
			t.Errorf("it has the files %v", names)
		}
	})
}
