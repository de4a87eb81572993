package stream

import "github.com/midge-nats/midge/jetstream/api"

// diskSpaceHost is an optional interface that a Host implements if it can report full disks. [J-70]
type diskSpaceHost interface {
	// IsDiskFull reports whether this server refuses messages for lack of disk space.
	IsDiskFull() bool
	// LacksSpace reports whether the stream cannot store size more bytes, because the disk of this server or of too
	// many other replicas is full.
	LacksSpace(c *api.StreamConfig, size int64) bool
}

func (s *Stream) isDiskFull() bool {
	space, ok := s.Env.Host.(diskSpaceHost)
	return ok && space.IsDiskFull()
}

// checkLimits returns an error if storing the given number of additional bytes would exceed a server limit, an account
// limit or the free disk space.
func (s *Stream) checkLimits(c *api.StreamConfig, size int64) *api.Error {
	if space, ok := s.Env.Host.(diskSpaceHost); ok && space.LacksSpace(c, size) {
		return api.ErrInsufficientResources
	}
	return s.Env.Host.CheckStorageLimits(c, size)
}
