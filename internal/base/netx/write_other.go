//go:build !unix

package netx

import "errors"

// canWrite is false because non-blocking writes are not implemented on this platform. RawConn therefore returns false
// for every connection.
const canWrite, canWriteBuffers = false, false

// write exists only so that the package compiles. It is never called, because canWrite is false.
func write(uintptr, []byte, [][]byte) (int, error) {
	return 0, errors.ErrUnsupported
}
