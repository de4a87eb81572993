//go:build unix && !(linux && (amd64 || arm64) && !race)

package netx

import "syscall"

// send writes to a non-blocking socket. The race detector needs syscall.Write, from which it learns that a read from
// the socket follows the write.
func send(fd uintptr, buf []byte) (int, error) { return syscall.Write(int(fd), buf) }

const canWriteBuffers = false

// sendBuffers is never called, because canWriteBuffers is false.
func sendBuffers(uintptr, [][]byte) (int, error) { return 0, syscall.ENOSYS }
