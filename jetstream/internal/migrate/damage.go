package migrate

// lossCounter counts the messages that were lost to damage in the original's blocks. The blocks must be read in order.
type lossCounter struct {
	// Missing counts the sequences that are lost in damaged ranges. A range is counted once an intact message follows
	// it.
	Missing uint64 `json:"missing,omitempty"`
	// Last is the highest sequence that is known to be lost.
	Last uint64 `json:"last,omitempty"`
	// LastIntact is the sequence of the last intact message.
	LastIntact uint64 `json:"sound,omitempty"`
	// Open is set if damage was found, and no intact message has followed it yet.
	Open bool `json:"open,omitempty"`
}

func (d *lossCounter) recordLost(last uint64) { d.Last, d.Open = max(d.Last, last), true }

func (d *lossCounter) recordIntact(seq uint64) {
	if d.Open && seq > d.LastIntact {
		d.Missing += seq - d.LastIntact - 1
	}
	d.LastIntact, d.Open = seq, false
}

// countMissing returns how many messages are missing from a copy that ends at lastSeq.
func (d *lossCounter) countMissing(lastSeq uint64) uint64 {
	return d.Missing + max(d.Last, lastSeq) - lastSeq
}
