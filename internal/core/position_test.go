package core

import "testing"

// A connection remembers the highest written position of each stream, in whatever order the positions arrive. Once its
// table has overflowed, a stream that is not in the table requires LatestPosition. [JC-83]
func TestWrittenPositions(t *testing.T) {
	t.Parallel()
	w := &writtenPositions{byStream: make(map[uint64]StreamPosition)}
	for _, c := range []struct{ noted, want StreamPosition }{
		{StreamPosition{1, 10, 5, 0}, StreamPosition{1, 10, 5, 0}},
		{StreamPosition{1, 10, 4, 0}, StreamPosition{1, 10, 5, 0}},
		{StreamPosition{1, 11, 0, 0}, StreamPosition{1, 11, 0, 0}},
		{StreamPosition{1, 10, 9, 0}, StreamPosition{1, 11, 0, 0}},
		{StreamPosition{1, 11, 1, 5}, StreamPosition{1, 11, 1, 0}}, // no mirror has the earlier write
		{StreamPosition{1, 12, 1, 5}, StreamPosition{1, 12, 1, 5}},
		{StreamPosition{1, 12, 0, 4}, StreamPosition{1, 12, 1, 5}},
	} {
		w.record(c.noted)
		if got, ok := w.find(1); !ok || got != c.want {
			t.Errorf("after %v: %v, want %v", c.noted, got, c.want)
		}
	}
	for stream := range uint64(maxRememberedStreams) {
		w.record(StreamPosition{stream, 12, 1, 0})
	}
	if got, ok := w.find(5000); ok {
		t.Errorf("a stream without writes needs %v", got)
	}
	w.record(StreamPosition{5000, 12, 1, 0})
	w.record(StreamPosition{1, 12, 2, 0})
	if got, ok := w.find(5000); !ok || got != (StreamPosition{5000, LatestPosition, LatestPosition, 0}) || len(w.byStream) != maxRememberedStreams {
		t.Errorf("past the limit: %v, with %d streams", got, len(w.byStream))
	}
	if got, _ := w.find(1); got != (StreamPosition{1, 12, 2, 0}) {
		t.Errorf("a known stream past the limit: %v", got)
	}
}
