package file

import (
	"sync"
	"sync/atomic"
)

// job is disk work that the writer need not wait for. It runs once, on the first goroutine that calls finish. A job never takes
// wmu, so the writer may wait for it.
type job struct {
	once   sync.Once
	work   func()
	isDone atomic.Bool
}

// finish runs the job, or waits for the goroutine that runs it. j may be nil.
func (j *job) finish() {
	if j == nil {
		return
	}
	j.once.Do(func() {
		work := j.work
		j.work = nil // frees what only the work refers to
		work()
		j.isDone.Store(true)
	})
}

// awaitJobs waits until no job uses the store's files, and takes over their results. REQUIRES: wmu, but not mu.
func (s *Store) awaitJobs() error {
	s.cleanup.finish()
	s.awaitIndexes()
	return s.awaitActiveSync()
}
