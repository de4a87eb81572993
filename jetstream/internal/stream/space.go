package stream

import (
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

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
// A stream learns how many bytes its accepted messages take only when it appends them. Until then it claims their size,
// or streams that run at the same time would all accept messages for the same free space. [J-25]
type claimingHost interface {
	// ClaimStorage claims size bytes, or returns an error if that would leave less than spare bytes below a limit.
	ClaimStorage(c *api.StreamConfig, size, spare int64) *api.Error
	// ReleaseClaim gives up size claimed bytes.
	ReleaseClaim(c *api.StreamConfig, size int64)
}

// allowanceHost is an optional interface that a Host implements if its limits are shared with other servers. The
// streams on one server may then grow by only an allowance before the host must ask the others. [JC-60]
type allowanceHost interface {
	// AddGrowth adds to the growth of the streams that this server leads.
	AddGrowth(c *api.StreamConfig, by int64)
	// PollAllowance reports whether a claim of size bytes can be decided without AwaitAllowance, which blocks.
	PollAllowance(c *api.StreamConfig, size int64) bool
	AwaitAllowance(c *api.StreamConfig, size int64)
}

// limitNamingHost is an optional interface that a Host implements if it can name its limits.
type limitNamingHost interface {
	// DescribeStorageLimit returns a clause about the limit for which size bytes were just refused with err, or "".
	DescribeStorageLimit(c *api.StreamConfig, size int64, err *api.Error) (string, drops.ErrorKind)
}

// addUsage adds to the account's storage usage.
func (s *Stream) addUsage(by int64) {
	s.Env.Host.AddUsage(s.Config(), by)
	if host, ok := s.Env.Host.(allowanceHost); ok && s.IsLeader() {
		host.AddGrowth(s.Config(), by)
	}
}

// StorageUsage returns the bytes that the stream has stored, and those that it has claimed besides. Any goroutine may
// call it.
func (s *Stream) StorageUsage() (stored, claimed int64) {
	claimed = s.uncountedBytes.Load() // first, because updateUsage releases the claims last
	return s.usedBytes.Load(), claimed
}

// mayAwaitAllowance reports whether the queued input could make the stream wait for other servers.
func (s *Stream) mayAwaitAllowance() bool {
	host, ok := s.Env.Host.(allowanceHost)
	if !ok || !s.IsLeader() {
		return false
	}
	b, _ := s.inbox.backlog()
	return b.Queued > 0 && !host.PollAllowance(s.Config(), b.Queued)
}

// ensureAllowance waits for the host's allowance if necessary. It returns false if the caller must first turn the
// stream's claims into usage, because they may overstate it.
func (s *Stream) ensureAllowance(size, spare int64) bool {
	host, ok := s.Env.Host.(allowanceHost)
	switch {
	case !ok || host.PollAllowance(s.Config(), size):
	case spare > 0:
		return false
	case !s.isTurnInline && s.uncountedBytes.Load() == 0:
		// An inline turn may run on the route that must deliver the other servers' responses. An atomic batch waits
		// only for its first message.
		host.AwaitAllowance(s.Config(), size)
	}
	return true
}

// claimStorage claims size bytes until the next call of updateUsage. It returns an error if they do not fit on the
// disk, or would leave less than spare bytes below a server or account limit. A negative spare allows exceeding the
// limits.
func (s *Stream) claimStorage(size, spare int64) (why *api.Error) {
	c, total := s.Config(), s.uncountedBytes.Load()+size
	if space, ok := s.Env.Host.(diskSpaceHost); ok && space.LacksSpace(c, total+min(spare, 0)) {
		return api.ErrInsufficientResources
	}
	if !s.ensureAllowance(size, spare) {
		return api.ErrAccountResourcesExceeded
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
