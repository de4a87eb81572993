//go:build unix

package netx

import "syscall"

// canWrite is true because non-blocking writes are implemented on this platform.
const canWrite = true

// write writes as much of buf, or of bufs if that is not nil, as the socket accepts immediately. It does not block,
// because Go puts its sockets in non-blocking mode.
func write(fd uintptr, buf []byte, bufs [][]byte) (n int, err error) {
	for {
		if bufs == nil {
			n, err = send(fd, buf)
		} else {
			n, err = sendBuffers(fd, bufs)
		}
		switch err {
		case nil:
			return n, nil
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return 0, nil
		default:
			return 0, err
		}
	}
}
