//go:build !linux

package netx

import "net"

// UnsentBytes returns false, because only Linux tells how many bytes the peer has not acknowledged.
func UnsentBytes(net.Conn) (n int, isKnown bool) { return 0, false }
