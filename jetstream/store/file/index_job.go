package file

import (
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
)

// indexJob sorts and writes the index of a sealed segment. The segment keeps its positions in memory until the index is
// installed. The job takes no lock of the store, so a goroutine that holds mu may wait for it.
//
// The index also lists removed messages. Recovery may start from a checkpoint that is older than the index, and must
// then find the messages that were live when that checkpoint was written.
type indexJob struct {
	job
	seg     *segment
	builder *indexBuilder
	idx     *index // valid once the job is done; nil if it has failed or panicked
}

// addIndexJobLocked adds a job for a segment whose message positions are in memory, without starting it.
func (s *Store) addIndexJobLocked(g *segment) *indexJob {
	j := &indexJob{seg: g, builder: s.spareBuilder}
	s.spareBuilder = nil
	if j.builder == nil {
		j.builder = new(indexBuilder)
	}
	j.builder.readSubjects(g.subjectIDs, &s.subjects)
	positions := g.positions
	h := format.IndexHeader{Cipher: s.opt.Cipher, Generation: g.header.Generation, Stream: g.header.Stream, Segment: g.id, End: g.end, Base: g.base}
	j.work = func() {
		j.builder.groupBySubject(positions)
		// Errors are not reported, since the store works without the index.
		if s.writeIndex(h, j.builder, positions) == nil {
			j.idx, _ = s.openIndex(g)
		}
	}
	s.indexJobs = append(s.indexJobs, j)
	return j
}

// findIndexJobLocked returns the job for a segment whose index has yet to be installed, or nil.
func (s *Store) findIndexJobLocked(g *segment) *indexJob {
	for _, j := range s.indexJobs {
		if j.seg == g {
			return j
		}
	}
	return nil
}

// installIndexLocked waits for j, which may be nil, and makes its segment use the index in place of the positions in
// memory.
func (s *Store) installIndexLocked(j *indexJob) {
	i := slices.Index(s.indexJobs, j)
	if i < 0 {
		return
	}
	j.run()
	s.indexJobs, s.spareBuilder = slices.Delete(s.indexJobs, i, i+1), j.builder
	g := j.seg
	if j.idx != nil {
		g.idx = j.idx
		g.positions = nil
		g.subjectIDs = nil
	}
}

// buildIndexLocked writes and installs the index of a segment whose message positions are in memory.
func (s *Store) buildIndexLocked(g *segment) { s.installIndexLocked(s.addIndexJobLocked(g)) }

// startIndexLocked is like buildIndexLocked, but leaves the work to another goroutine if it can. The next seal or the
// next call of Maintain installs the index.
func (s *Store) startIndexLocked(g *segment) {
	if s.opt.Go == nil {
		s.buildIndexLocked(g)
		return
	}
	for len(s.indexJobs) > 0 && s.indexJobs[0].isDone.Load() {
		s.installIndexLocked(s.indexJobs[0])
	}
	s.opt.Go("store index", s.addIndexJobLocked(g).run)
}

// awaitIndexes waits for the indexes that are being written, without holding mu, and installs them.
func (s *Store) awaitIndexes() {
	var jobs []*indexJob
	s.withReadLock(func() { jobs = slices.Clone(s.indexJobs) })
	for _, j := range jobs {
		j.run()
		s.withLock(func() { s.installIndexLocked(j) })
	}
}
