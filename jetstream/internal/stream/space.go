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

// claimingHost is an optional interface that a Host implements if its limits apply to several streams together.
//
// A stream learns how many bytes its accepted messages take only when it appends them. Until then it claims their size, or
// streams that run at the same time would all accept messages for the same free space. [J-25]
type claimingHost interface {
	// ClaimStorage claims size bytes, or returns an error if that would leave less than spare bytes below a limit.
	ClaimStorage(c *api.StreamConfig, size, spare int64) *api.Error
	// ReleaseClaim gives up size claimed bytes.
	ReleaseClaim(c *api.StreamConfig, size int64)
}

// claimStorage claims size bytes until the next call of updateUsage. It returns an error if they do not fit on the disk,
// or would leave less than spare bytes below a server or account limit. A negative spare allows exceeding the limits.
func (s *Stream) claimStorage(size, spare int64) (why *api.Error) {
	c, total := s.Config(), s.uncountedBytes.Load()+size
	if space, ok := s.Env.Host.(diskSpaceHost); ok && space.LacksSpace(c, total+min(spare, 0)) {
		return api.ErrInsufficientResources
	}
	if host, ok := s.Env.Host.(claimingHost); ok {
		why = host.ClaimStorage(c, size, spare)
	} else {
		why = s.Env.Host.CheckStorageLimits(c, total+spare)
	}
	if why == nil {
		s.uncountedBytes.Add(size)
	}
	return why
}

// releaseStorageClaims gives up all bytes that claimStorage has claimed.
func (s *Stream) releaseStorageClaims() {
	size := s.uncountedBytes.Swap(0)
	if host, ok := s.Env.Host.(claimingHost); ok && size > 0 {
		host.ReleaseClaim(s.Config(), size)
	}
}
