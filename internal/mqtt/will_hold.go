package mqtt

// This file holds a will back while its server is cut off by links that are still open. Such a link delivers what is
// queued when it recovers, and the will would then follow the messages of a later connection.

import (
	"math"
	"time"
)

const (
	holdTick        = 250 * time.Millisecond
	holdRepeatTicks = 40  // between two roll calls; they queue up in the links
	maxHoldTicks    = 480 // long enough for a route to be closed as stale
)

// holdWillLocked waits while no server has answered call, although there are open links to some. ask repeats the roll
// call. It returns false if w should wait but exceeds the limits on waiting wills. It releases account.mu while it
// waits.
func (a *account) holdWillLocked(w *pendingWill, call *rollCall, ask func()) bool {
	mustWait := func() bool {
		isStalled := len(call.answers) == 0 && len(a.listMissingLocked(call, false)) > 0
		return isStalled && !w.isAwaitedHere && !a.server.isStopping()
	}
	if !mustWait() {
		return true
	}
	if !a.reserveWill(w.size) {
		return false
	}
	defer a.releaseWill(w.size)
	for ticks := 0; ticks < maxHoldTicks && mustWait(); ticks++ {
		a.mu.Unlock()
		isConnected := false
		if ticks%holdRepeatTicks == 0 {
			ask()
			isConnected = a.reachesStreams()
		}
		if !isConnected {
			a.server.await(call.changed, holdTick)
		}
		a.mu.Lock()
		if isConnected { // the silent servers are the ones that are cut off, as when a hub has lost its only leafnode
			break
		}
	}
	return true
}

// reachesStreams reports whether the leader of the stream of sessions responds.
func (a *account) reachesStreams() bool {
	if !a.hasPersistence() {
		return false
	}
	_, err := a.sessions.loadMsg(time.Now().Add(willStreamWait), object{"seq": math.MaxInt32})
	return err == nil
}
