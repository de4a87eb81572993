package core

import "testing"

// A connection remembers the highest written position of each stream, in whatever order the positions arrive. Once its
// table has overflowed, a stream that is not in the table requires LatestPosition. [JC-83]
func TestWrittenPositions(t *testing.T) {
	t.Parallel()
	w := &writtenPositions{byStream: make(map[uint64]StreamPosition)}
	for _, c := range []struct{ noted, want StreamPosition }{
		{StreamPosition{1, 10, 5}, StreamPosition{1, 10, 5}},
		{StreamPosition{1, 10, 4}, StreamPosition{1, 10, 5}},
		{StreamPosition{1, 11, 0}, StreamPosition{1, 11, 0}},
		{StreamPosition{1, 10, 9}, StreamPosition{1, 11, 0}},
	} {
		w.record(c.noted)
		if got, ok := w.find(1); !ok || got != c.want {
			t.Errorf("after %v: %v, want %v", c.noted, got, c.want)
		}
	}
	for stream := range uint64(maxRememberedStreams) {
		w.record(StreamPosition{stream, 12, 1})
	}
	if got, ok := w.find(5000); ok {
		t.Errorf("a stream without writes needs %v", got)
	}
	w.record(StreamPosition{5000, 12, 1})
	w.record(StreamPosition{1, 12, 2})
	if got, ok := w.find(5000); !ok || got != (StreamPosition{5000, LatestPosition, LatestPosition}) || len(w.byStream) != maxRememberedStreams {
		t.Errorf("past the limit: %v, with %d streams", got, len(w.byStream))
	}
	if got, _ := w.find(1); got != (StreamPosition{1, 12, 2}) {
		t.Errorf("a known stream past the limit: %v", got)
	}
}

// A stream position crosses a route or gateway unchanged and without an allocation. It is neither sent to nor accepted
// from a leafnode. [JC-83]
func TestPositionMark(t *testing.T) {
	for _, kind := range []Kind{KindRoute, KindGateway, KindLeafHub, KindLeafSpoke} {
		c := new(Conn)
		c.kind.Store(uint32(kind))
		sent := &Msg{linkMetadata: linkMetadata{role: positionNeeded}, position: StreamPosition{StreamKey("A", []byte("S")), -1, LatestPosition}}
		route, target := &linkTarget{conn: new(Conn)}, &linkTarget{conn: c}
		route.conn.kind.Store(uint32(KindRoute))
		p, got := &Publisher{kind: kind}, new(Msg)
		allocs := testing.AllocsPerRun(10, func() {
			route.queues, target.queues, got.linkMetadata = route.queues[:0], target.queues[:0], linkMetadata{}
			route.addPositionAsQueueName(sent)
			target.addPositionAsQueueName(sent)
			p.DecodeQueueNames(got, route.queues)
			StreamKey("A", []byte("S"))
		})
		passes := !kind.IsLeafnode()
		if (got.MinReadPosition() == sent.position) != passes || (len(target.queues) == 1) != passes || allocs != 0 {
			t.Errorf("%v: sends %q, reads %v, %v allocations", kind, target.queues, got.MinReadPosition(), allocs)
		}
	}
}
