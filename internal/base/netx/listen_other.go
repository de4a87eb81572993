//go:build !linux

package netx

import "net"

// Listen opens a TCP listener.
func Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
