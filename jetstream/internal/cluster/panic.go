package cluster

import (
	"fmt"
	"runtime/debug"
	"time"
)

// exitOnPanic, when deferred, turns a panic into a crash that the caller cannot recover from. All groups of a server
// share a lock and a journal. If a panic leaves that state half changed, no replica on this server can be trusted
// until a restart reloads it from disk.
func exitOnPanic() {
	if value := recover(); value != nil {
		text := fmt.Sprintf("%v\n\n%s", value, debug.Stack())
		// Panic again on a new goroutine, where nothing can recover.
		time.AfterFunc(0, func() { panic(text) })
		select {}
	}
}
