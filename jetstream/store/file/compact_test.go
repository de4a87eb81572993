package file

import (
	"math"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
)

// Segments are merged only if together they span at most maxMergedSeqSpan sequences. A single segment that spans more
// is still compacted.
func TestCompactionLimitsMergedSeqSpan(t *testing.T) {
	garbage := func(id, base, last uint64) *segment {
		return &segment{id: id, header: format.Header{ID: id, Last: id}, base: base, lastSeq: last, end: format.DataStart + 100}
	}
	for name, x := range map[string]struct {
		segs []*segment
		want int
	}{
		"narrow":        {[]*segment{garbage(1, 2, 10), garbage(2, 11, 20)}, 2},
		"wide together": {[]*segment{garbage(1, 2, maxMergedSeqSpan), garbage(2, maxMergedSeqSpan+1, 2*maxMergedSeqSpan)}, 1},
		"wide alone":    {[]*segment{garbage(1, 2, maxMergedSeqSpan+10)}, 1},
	} {
		s := &Store{opt: Options{SegmentBytes: 1 << 20}}
		s.segs = x.segs
		if run := s.chooseSegmentsToCompactLocked(0, math.MaxInt64, usualGarbageDivisor); len(run) != x.want {
			t.Errorf("%s: a run of %d segments, want %d", name, len(run), x.want)
		}
	}
}
