package subjects

// subjectsPerRemoval is how many subjects Trim examines in the time that it takes to remove one message.
const subjectsPerRemoval = 128

// Trim implements store.Stream.TrimSubjects. It calls trim, which must remove a subject's oldest messages until only
// keep are left.
func (t *Table) Trim(maxMsgs uint64, from uint32, budget int, trim func(id ID, keep uint64)) (next uint32, more bool) {
	left := uint64(budget) * subjectsPerRemoval
	for next = from; int(next) < t.Len(); next++ {
		if left < subjectsPerRemoval {
			return next, true
		}
		have := t.Entry(ID(next)).Messages
		if have <= maxMsgs {
			left--
			continue
		}
		n := min(have-maxMsgs, left/subjectsPerRemoval)
		trim(ID(next), have-n)
		left -= n * subjectsPerRemoval
		if now := t.Entry(ID(next)).Messages; now > maxMsgs && now < have {
			return next, true
		}
	}
	return next, false
}
