//go:build !linux

package devcluster

import "net"

// reservePort chooses a free port. On this system, nothing keeps other programs from taking the port while its server
// is stopped.
func reservePort() (reservedPort, error) {
	l, err := net.Listen("tcp", loopback+":0")
	if err != nil {
		return reservedPort{}, err
	}
	return reservedPort{l.Addr().(*net.TCPAddr).Port, func() {}}, l.Close()
}
