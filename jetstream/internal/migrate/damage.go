package migrate

// lossCounter counts the messages that were lost to damage in the original's blocks. The blocks must be read in order.
type lossCounter struct {
	// Missing counts the sequences that are lost in damaged ranges. A range is counted once an intact message follows
	// it.
	Missing uint64 `json:"missing,omitempty"`
	// LastLost is the highest sequence that is known to be lost.
	LastLost uint64 `json:"last,omitempty"`
	// LastIntact is the sequence of the last intact message.
	LastIntact uint64 `json:"sound,omitempty"`
	// InDamagedRange is set if damage was found, and no intact message has followed it yet.
	InDamagedRange bool `json:"open,omitempty"`
}

func (d *lossCounter) recordLost(last uint64) {
	d.LastLost, d.InDamagedRange = max(d.LastLost, last), true
}

func (d *lossCounter) recordIntact(seq uint64) {
	if d.InDamagedRange && seq > d.LastIntact {
		d.Missing += seq - d.LastIntact - 1
	}
	d.LastIntact, d.InDamagedRange = seq, false
}

// countMissing returns how many messages are missing from a copy that ends at lastSeq.
func (d *lossCounter) countMissing(lastSeq uint64) uint64 {
	return d.Missing + max(d.LastLost, lastSeq) - lastSeq
}
