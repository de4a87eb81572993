package stream

import "github.com/midge-nats/midge/jetstream/api"

// spaceHost is a Host that knows of full disks. [J-70]
type spaceHost interface {
	// IsDiskFull reports whether this server refuses messages for lack of disk space.
	IsDiskFull() bool
	// LacksSpace reports whether full disks keep a stream from storing size more bytes.
	LacksSpace(c *api.StreamConfig, size int64) bool
}

func (s *Stream) isDiskFull() bool {
	space, ok := s.Env.Host.(spaceHost)
	return ok && space.IsDiskFull()
}

// checkLimits returns an error if size more bytes exceed a limit, or the space on the disks.
func (s *Stream) checkLimits(c *api.StreamConfig, size int64) *api.Error {
	if space, ok := s.Env.Host.(spaceHost); ok && space.LacksSpace(c, size) {
		return api.ErrInsufficientResources
	}
	return s.Env.Host.Refuses(c, size)
}
