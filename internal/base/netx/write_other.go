//go:build !unix

package netx

import "errors"

// canWrite is false because non-blocking writes are not implemented on this platform. RawConn therefore returns false
// for every connection.
const canWrite = false

// write is never called.
func write(uintptr, []byte) (int, error) {
	return 0, errors.ErrUnsupported
}
