package bufpool

import (
	"bytes"
	"unique"
	"unsafe"
)

// MinInterned is the size from which looking for an equal payload pays.
const MinInterned = 16 << 10

// Intern is like bytes.Clone, for a payload that many may keep at once, such as the consumers of one message. Equal
// payloads of at least MinInterned bytes share their memory, unless a garbage collection has come between them. The
// result must not be changed, or given to Put.
func Intern(b []byte) []byte {
	if len(b) < MinInterned {
		return bytes.Clone(b)
	}
	s := unique.Make(unsafe.String(unsafe.SliceData(b), len(b))).Value() // Make copies a string that it keeps
	return unsafe.Slice(unsafe.StringData(s), len(s))
}
