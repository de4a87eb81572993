package format

import "github.com/midge-nats/midge/jetstream/store"

// HasErasures reports whether the encoded changes include the secure erasure of a message.
func HasErasures(changes []byte) bool { return hasChange(changes, KindErase) }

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
