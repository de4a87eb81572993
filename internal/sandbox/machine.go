package sandbox

import (
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Machine connects a server to the simulation of whole servers. Unlike a Sandbox, it leaves the server's behavior as it
// is in production. The simulated network is in the server's options.
type Machine struct {
	// Disk holds the server's store directory.
	Disk vfs.FS
	// WallClock returns what the wall clock of the server's streams shows at a time, in Unix nanoseconds. It may be
	// nil.
	WallClock func(time.Time) int64

	// The fields below are set by server.NewSimulatedServer.

	// Kill stops the server without a word to other servers, and returns when it has stopped.
	Kill func()
	// PauseRaft stops or restarts the clock of the server's Raft groups.
	PauseRaft func(isPaused bool)
}
