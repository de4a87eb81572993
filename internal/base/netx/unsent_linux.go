package netx

import (
	"net"

	"golang.org/x/sys/unix"
)

// UnsentBytes returns how many bytes the kernel has taken from nc's socket that the peer has not acknowledged. It
// returns false if that is unknown.
func UnsentBytes(nc net.Conn) (n int, isKnown bool) {
	rc, ok := RawConn(Innermost(nc))
	if !ok {
		return 0, false
	}
	var ioctlErr error
	err := rc.Control(func(fd uintptr) { n, ioctlErr = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return n, err == nil && ioctlErr == nil
}
