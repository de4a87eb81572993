package store

import "math/rand/v2"

// Expiry is the expiry time and sequence of a message that has a TTL.
type Expiry struct {
	Expires int64 // Unix nanoseconds
	Seq     uint64
}

// ExpiryHeap orders the messages that have a TTL by expiry time; the first to expire is at index 0. The entry of a
// message that was removed for another reason stays in the heap until it reaches the top, or until DropSomeRemoved
// finds it. ExpiryHeap is a plain binary heap rather than a container/heap, whose interface would box every entry.
type ExpiryHeap []Expiry

func (h ExpiryHeap) less(i, j int) bool {
	return h[i].Expires < h[j].Expires || (h[i].Expires == h[j].Expires && h[i].Seq < h[j].Seq)
}

// Add adds a message.
func (h *ExpiryHeap) Add(expires int64, seq uint64) {
	*h = append(*h, Expiry{expires, seq})
	h.moveUp(len(*h) - 1)
}

// Pop removes and returns the first entry to expire. The heap must not be empty.
func (h *ExpiryHeap) Pop() Expiry {
	top := (*h)[0]
	h.remove(0)
	return top
}

func (h *ExpiryHeap) remove(i int) {
	n := len(*h) - 1
	(*h)[i] = (*h)[n]
	*h = (*h)[:n]
	if i < n {
		h.moveDown(i)
		h.moveUp(i)
	}
}

func (h ExpiryHeap) moveUp(i int) {
	for i > 0 {
		up := (i - 1) / 2
		if !h.less(i, up) {
			return
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
}

func (h ExpiryHeap) moveDown(i int) {
	for k := 2*i + 1; k < len(h); k = 2*i + 1 {
		if k+1 < len(h) && h.less(k+1, k) {
			k++
		}
		if !h.less(k, i) {
			return
		}
		h[i], h[k] = h[k], h[i]
		i = k
	}
}

// DropSomeRemoved keeps the heap at about two entries for each of the stream's numMessages messages. Call it after
// adding numAdded entries. Without it, the entries of replaced messages would stay for their whole TTL, and on a
// follower, which never calls AppendExpired, for good.
func (h *ExpiryHeap) DropSomeRemoved(numAdded int, numMessages uint64, exists func(seq uint64) bool) {
	const (
		minEntries    = 1024 // a smaller heap is not worth the lookups
		triesPerAdded = 3    // each finds a removed message at least half of the time, so the heap shrinks
	)
	maxEntries := 2*numMessages + minEntries
	if uint64(len(*h)) <= maxEntries {
		return
	}
	var random rand.PCG
	random.Seed((*h)[len(*h)-1].Seq, uint64(len(*h)))
	for n := 0; n < triesPerAdded*numAdded && uint64(len(*h)) > maxEntries; n++ {
		if i := int(random.Uint64() % uint64(len(*h))); !exists((*h)[i].Seq) {
			h.remove(i)
		}
	}
}

// maxDroppedPerCall limits how many entries of removed messages AppendExpired drops, to about a millisecond's worth.
const maxDroppedPerCall = 4096

// AppendExpired appends to seqs the sequences of the messages that have expired by now. A message stays in the heap
// until exists(seq) returns false. Each call therefore returns the same expired message until the caller removes it.
//
// It also returns when to call it again, or 0 if no message is left. That time is not after now if it has stopped
// early: when len(seqs) has reached limit, or after many entries of removed messages.
func (h *ExpiryHeap) AppendExpired(now int64, limit int, exists func(seq uint64) bool, seqs []uint64) (due []uint64, next int64) {
	var expired []Expiry
	for numDropped := 0; len(*h) > 0; {
		top := (*h)[0]
		if numDropped == maxDroppedPerCall {
			next = min(top.Expires, now)
			break
		}
		if !exists(top.Seq) {
			h.Pop()
			numDropped++
			continue
		}
		if top.Expires > now || len(seqs) >= limit {
			next = top.Expires
			break
		}
		expired = append(expired, h.Pop())
		seqs = append(seqs, top.Seq)
	}
	for _, e := range expired {
		h.Add(e.Expires, e.Seq)
	}
	return seqs, next
}
