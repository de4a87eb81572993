package format

import "github.com/midge-nats/midge/jetstream/store"

// HasErasures reports whether the encoded changes include the secure erasure of a message.
func HasErasures(changes []byte) bool { return hasChange(changes, KindErase) }

// ListErasures returns the sequences of the messages that the encoded changes erase.
func ListErasures(changes []byte) (seqs []uint64) {
	v := store.Varints{Rest: changes}
	ReadChangesHeader(&v)
	for len(v.Rest) > 0 {
		k, _, body, ok := ReadChange(&v)
		if !ok {
			break
		}
		if k != KindErase {
			continue
		}
		if m, ok := ParseErasedMessage(body); ok {
			seqs = append(seqs, m.Seq)
		}
	}
	return seqs
}

// HasPurges reports whether the encoded changes include a purge by subject.
func HasPurges(changes []byte) bool { return hasChange(changes, KindPurge) }

func hasChange(changes []byte, kind Kind) bool {
	v := store.Varints{Rest: changes}
	ReadChangesHeader(&v)
	for len(v.Rest) > 0 {
		k, _, _, ok := ReadChange(&v)
		if !ok || k == kind {
			return ok
		}
	}
	return false
}
