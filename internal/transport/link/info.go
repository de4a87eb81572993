package link

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// ErrWrongPort is the error for a dialed port that is not for this kind of link.
var ErrWrongPort = errors.New("attempted to connect to wrong port")

// maxInfo bounds the first line of a dialed server.
const maxInfo = 64 << 10

// ReadInfo reads one line, which has to be INFO. It reads byte by byte, so as not to read past it.
func ReadInfo(nc net.Conn, limit time.Duration) (*protocol.Info, error) {
	if err := nc.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	var line []byte
	b := make([]byte, 1)
	for len(line) < maxInfo {
		if _, err := nc.Read(b); err != nil {
			return nil, fmt.Errorf("first INFO: %w", err)
		}
		if b[0] != '\n' {
			line = append(line, b[0])
			continue
		}
		if len(line) < 4 || string(line[:4]) != "INFO" {
			return nil, ErrWrongPort
		}
		info, err := protocol.ParseInfo(line[4:])
		if err != nil {
			return nil, fmt.Errorf("first INFO: %w", err)
		}
		if err := nc.SetReadDeadline(time.Time{}); err != nil {
			return nil, err
		}
		return info, nil
	}
	return nil, ErrWrongPort
}
