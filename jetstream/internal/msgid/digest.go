package msgid

import (
	"hash/fnv"
	"strconv"
)

// digestMark begins the digest that replaces the id of an erased message. No header value can contain it. The digest
// stays for the duplicate window, or else a late retry would store the message again. [J-14]
const digestMark = '\n'

const maxDigestBytes = 17

// AppendDigest appends the digest of id to b. Hot path.
func AppendDigest(b, id []byte) []byte {
	h := fnv.New64a()
	_, _ = h.Write(id) // a hash takes everything
	return strconv.AppendUint(append(b, digestMark), h.Sum64(), 16)
}

// IsDigest reports whether id stands for the id of an erased message.
func IsDigest(id []byte) bool { return len(id) > 0 && id[0] == digestMark }
