package store

// Expiry is the expiry time and sequence of a message that has a TTL.
type Expiry struct {
	Expires int64 // Unix nanoseconds
	Seq     uint64
}

// ExpiryHeap orders the messages that have a TTL by expiry time; the first to expire is at index 0. The entry of a
// message that was removed for another reason stays in the heap until it reaches the top. ExpiryHeap is a plain
// binary heap rather than a container/heap, whose interface would box every entry.
type ExpiryHeap []Expiry

func (h ExpiryHeap) less(i, j int) bool {
	return h[i].Expires < h[j].Expires || (h[i].Expires == h[j].Expires && h[i].Seq < h[j].Seq)
}

// Add adds a message.
func (h *ExpiryHeap) Add(expires int64, seq uint64) {
	*h = append(*h, Expiry{expires, seq})
	s := *h
	for i := len(s) - 1; i > 0; {
		up := (i - 1) / 2
		if !s.less(i, up) {
			return
		}
		s[i], s[up] = s[up], s[i]
		i = up
	}
}

// Pop removes and returns the first entry to expire. The heap must not be empty.
func (h *ExpiryHeap) Pop() Expiry {
	s := *h
	top := s[0]
	n := len(s) - 1
	s[0] = s[n]
	s = s[:n]
	*h = s
	for i := 0; ; {
		k := 2*i + 1
		if k >= n {
			return top
		}
		if k+1 < n && s.less(k+1, k) {
			k++
		}
		if !s.less(k, i) {
			return top
		}
		s[i], s[k] = s[k], s[i]
		i = k
	}
}

// AppendExpired appends to seqs the sequences of the messages that have expired by now. It stops when len(seqs) reaches
// limit. It also returns the expiry time of the next message, or 0 if there is none. A message stays in the heap until
// exists(seq) returns false. Each call therefore returns the same expired message until the caller removes it.
func (h *ExpiryHeap) AppendExpired(now int64, limit int, exists func(seq uint64) bool, seqs []uint64) (due []uint64, next int64) {
	var expired []Expiry
	for len(*h) > 0 {
		top := (*h)[0]
		if !exists(top.Seq) {
			h.Pop()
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
