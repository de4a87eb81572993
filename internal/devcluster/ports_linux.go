package devcluster

import (
	"errors"
	"syscall"
)

// reservePort chooses a free port, and keeps the kernel from choosing it for anybody else while its server is stopped.
// It binds a socket without listening on it. Connections to the port are then refused, and SO_REUSEADDR still lets the
// server listen there.
func reservePort() (reservedPort, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return reservedPort{}, err
	}
	release := func() { _ = syscall.Close(fd) }
	optionErr := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	bindErr := syscall.Bind(fd, new(syscall.SockaddrInet4))
	addr, nameErr := syscall.Getsockname(fd)
	if err := errors.Join(optionErr, bindErr, nameErr); err != nil {
		release()
		return reservedPort{}, err
	}
	return reservedPort{addr.(*syscall.SockaddrInet4).Port, release}, nil
}
