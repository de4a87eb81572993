//go:build (amd64 || arm64) && !race

package netx

// This file is on the hot path of message handling.

import (
	"syscall"
	"unsafe"
)

// send is like syscall.Write for a non-blocking socket and a buffer that is not empty, but cheaper. sendto(2) skips the
// kernel's file layer. The call cannot block, so the scheduler need not prepare to run other goroutines in its place.
func send(fd uintptr, buf []byte) (int, error) {
	n, _, errno := syscall.RawSyscall6(syscall.SYS_SENDTO, fd, uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)), syscall.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

const canWriteBuffers = true

// sendBuffers is like send for up to MaxBuffers buffers. The functions of package unix would allocate.
func sendBuffers(fd uintptr, bufs [][]byte) (int, error) {
	var vector [MaxBuffers]syscall.Iovec
	for i, b := range bufs {
		vector[i] = syscall.Iovec{Base: &b[0], Len: uint64(len(b))}
	}
	header := syscall.Msghdr{Iov: &vector[0], Iovlen: uint64(len(bufs))}
	n, _, errno := syscall.RawSyscall(syscall.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&header)), syscall.MSG_NOSIGNAL)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
