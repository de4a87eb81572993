//go:build unix

package netx

import "syscall"

// canWrite is true because non-blocking writes are implemented on this platform.
const canWrite = true

// write writes as much of buf as the socket accepts immediately. It does not block, because Go puts its sockets in
// non-blocking mode.
func write(fd uintptr, buf []byte) (int, error) {
	for {
		n, err := send(fd, buf)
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
