package cluster

import (
	"fmt"
	"runtime/debug"
	"time"
)

// exitOnPanic, when deferred, turns a panic into one that the caller cannot recover from. All groups of a
// server share a lock and a journal: if those are left half changed, no replica here can be trusted, and only
// a restart reads them from disk again.
func exitOnPanic() {
	if value := recover(); value != nil {
		text := fmt.Sprintf("%v\n\n%s", value, debug.Stack())
		time.AfterFunc(0, func() { panic(text) }) // on a goroutine without a guard
		select {}
	}
}
