package file

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// errJobPanicked is the result of a job whose work has not returned. The panic itself goes to the goroutine that ran
// the work.
var errJobPanicked = errors.New("a job of the store has panicked")

// job is disk work that the writer need not wait for. It runs once, on the first goroutine that calls run or finish. A
// job never takes wmu, so the writer may wait for it.
type job struct {
	once        sync.Once
	work        func()
	hasReturned bool // valid once the job is done
	isDone      atomic.Bool
	done        chan struct{} // closed once the job is done; needed only for isDoneBefore
}

// isDoneBefore waits for the job until the timeout, and reports whether it is done.
func (j *job) isDoneBefore(timeout <-chan time.Time) bool {
	if j.isDone.Load() {
		return true
	}
	select {
	case <-j.done:
		return true
	case <-timeout:
		return false
	}
}

// run runs the job, or waits for the goroutine that runs it. It is for callers that do not depend on the work.
func (j *job) run() {
	j.once.Do(func() {
		defer j.markDone()
		work := j.work
		j.work = nil // frees what only the work refers to
		work()
		j.hasReturned = true
	})
}

func (j *job) markDone() {
	j.isDone.Store(true)
	if j.done != nil {
		close(j.done)
	}
}

// finish is like run, and returns errJobPanicked if the work has panicked on another goroutine. j may be nil.
func (j *job) finish() error {
	if j == nil {
		return nil
	}
	j.run()
	if !j.hasReturned {
		return errJobPanicked
	}
	return nil
}

// awaitCleanup waits for s.cleanup. After a panic it is unknown which files are left, so the store fails. REQUIRES:
// wmu, but not mu.
func (s *Store) awaitCleanup() error {
	if err := s.cleanup.finish(); err != nil {
		return s.markFailed(err)
	}
	return nil
}

// awaitJobs waits until no job uses the store's files, and takes over their results. REQUIRES: wmu, but not mu.
func (s *Store) awaitJobs() error {
	err := s.awaitCleanup()
	s.awaitIndexes()
	return errors.Join(err, s.discardNextSegment(), s.awaitDirSync(), s.awaitActiveSync())
}
