package cluster

import "time"

const (
	// The limits of a window, and its size for a server that has just started. At 100 KB/s the first window takes a
	// third of a second.
	minWindowBytes     = 16 << 10
	initialWindowBytes = 32 << 10
	maxWindowBytes     = 4 << 20
	// idleLoadBytes is the load up to which a link counts as idle. At 100 KB/s it takes 10 ms.
	idleLoadBytes = 1 << 10
	// maxWindowGrowth is the largest factor by which a window grows in one round trip.
	maxWindowGrowth = 4
	// queueDelay is how long bulk data may queue up on a link, and so delay the heartbeats and requests behind it.
	queueDelay = 200 * time.Millisecond
	// longRoundTrip is the round trip from which parts of a snapshot are sent ahead. At 10 MB/s a part takes 13 ms.
	longRoundTrip = 2 * time.Millisecond
	// maxIdleRoundTrip is the longest round trip that is put down to the length of a link rather than to a queue.
	maxIdleRoundTrip = 800 * time.Millisecond
)

// window limits the bulk data that is in flight to another server. Its size follows the acknowledgements: it is what
// the link delivers in one round trip plus queueDelay. Its zero value is ready to use.
type window struct {
	bytes         int // 0 means initialWindowBytes
	inFlight      []frameInFlight
	inFlightBytes int
	idleRoundTrip time.Duration // the estimated round trip without a queue; 0 if it is unknown
}

// frameInFlight is a frame with bulk data that has not been acknowledged.
type frameInFlight struct {
	end    uint64 // the value of flowControl.sentBytes that includes the frame
	bytes  int
	load   int // the bytes that were in flight when the frame was sent, the frame included
	sentAt time.Time
}

func (w *window) size() int {
	if w.bytes == 0 {
		return initialWindowBytes
	}
	return w.bytes
}

// add records that a frame was sent.
func (w *window) add(end uint64, bytes int, now time.Time) {
	w.inFlightBytes += bytes
	w.inFlight = append(w.inFlight, frameInFlight{end: end, bytes: bytes, load: w.inFlightBytes, sentAt: now})
}

// acknowledge removes the frames up to the position acked, and resizes the window by the round trip of the last one.
func (w *window) acknowledge(acked uint64) {
	n := 0
	for ; n < len(w.inFlight) && w.inFlight[n].end <= acked; n++ {
		w.inFlightBytes -= w.inFlight[n].bytes
	}
	if n == 0 {
		return
	}
	last := w.inFlight[n-1]
	w.inFlight = w.inFlight[:copy(w.inFlight, w.inFlight[n:])]
	if last.load <= idleLoadBytes {
		// The frame had the link to itself, so it shows the round trip even if that has grown.
		w.idleRoundTrip = 0
	}
	w.resize(last.load, max(time.Since(last.sentAt), time.Microsecond))
}

// resize adapts the window to the news that the link has delivered load bytes in roundTrip.
func (w *window) resize(load int, roundTrip time.Duration) {
	// If even the smallest window is late, the link has become longer.
	hasLengthened := w.bytes == minWindowBytes && load <= 2*minWindowBytes && roundTrip > w.idleRoundTrip+queueDelay
	if w.idleRoundTrip == 0 || roundTrip < w.idleRoundTrip || hasLengthened {
		w.idleRoundTrip = min(roundTrip, maxIdleRoundTrip)
	}
	share := float64(w.idleRoundTrip+queueDelay) / float64(roundTrip)
	fitting := int(float64(load) * min(share, maxWindowGrowth))
	if share >= 1 {
		w.bytes = min(max(w.size(), fitting), maxWindowBytes)
		return
	}
	// A few bytes that are late say little about the rate of the link, so they shrink the window only in proportion.
	w.bytes = max(min(w.size(), max(fitting, int(float64(w.size())*share))), minWindowBytes)
}
