package format

import "github.com/midge-nats/midge/jetstream/store"

// HasErasures reports whether the encoded changes include the secure erasure of a message.
func HasErasures(changes []byte) bool {
	v := store.Varints{Rest: changes}
	ReadChangesHeader(&v)
	for len(v.Rest) > 0 {
		k, _, _, ok := ReadChange(&v)
		if !ok || k == KindErase {
			return ok
		}
	}
	return false
}
