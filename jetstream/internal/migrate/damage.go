package migrate

// damage counts the messages that the original's blocks have lost, while they are read in their order.
type damage struct {
	// Missing counts the sequences between damage and the next sound message.
	Missing uint64 `json:"missing,omitempty"`
	// Last is the highest sequence that is known to be lost.
	Last uint64 `json:"last,omitempty"`
	// Sound is the last sound message, and Open is set if there was damage since.
	Sound uint64 `json:"sound,omitempty"`
	Open  bool   `json:"open,omitempty"`
}

func (d *damage) noteLost(last uint64) { d.Last, d.Open = max(d.Last, last), true }

func (d *damage) noteSound(seq uint64) {
	if d.Open && seq > d.Sound {
		d.Missing += seq - d.Sound - 1
	}
	d.Sound, d.Open = seq, false
}

// countMissing returns how many messages a copy lacks that ends at a sequence.
func (d *damage) countMissing(last uint64) uint64 { return d.Missing + max(d.Last, last) - last }
