package link

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// ErrWrongPort means that the dialed port does not serve the expected kind of link.
var ErrWrongPort = errors.New("attempted to connect to wrong port")

// maxInfoBytes is the maximum length in bytes of the first line (the INFO) that a dialed server sends.
const maxInfoBytes = 64 << 10

// ReadInfo reads and parses one line, which must be an INFO, within the time limit. It reads byte by byte, so that it
// consumes nothing after the end of the line.
func ReadInfo(nc net.Conn, limit time.Duration) (*protocol.Info, error) {
	if err := nc.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	var line []byte
	b := make([]byte, 1)
	for len(line) < maxInfoBytes {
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
