package server

import (
	"net"

	"github.com/midge-nats/midge/internal/base/netx"
)

// For the tests of full disks.
const (
	ReserveFile      = reserveFile
	DiskReserveBytes = diskReserveBytes
)

// FindDisk lets a test put a store directory on a simulated volume.
var FindDisk = &findDisk

// DialMQTTInMemory returns an MQTT connection without a socket. It closes the MQTT listener, because a goroutine that
// waits for a socket would stop the fake clock of a synctest bubble.
func (s *Server) DialMQTTInMemory() net.Conn {
	_ = s.mqtt.listener.Close() // it may be closed already
	near, far := netx.Pipe()
	s.goroutines.Go("client", func() { s.serveMQTT(far) })
	return near
}
