package conformance

import "time"

const (
	// waitTimeout limits every wait in a scenario. It is generous even for a slow host, because it is only meant to
	// catch hangs.
	waitTimeout = 30 * time.Second

	// Polling starts with a short interval and backs off.
	minPollInterval = 2 * time.Millisecond
	maxPollInterval = 100 * time.Millisecond
)

// poll calls done until it reports true, and reports whether it did in time.
func poll(limit time.Duration, done func() bool) bool {
	deadline := time.Now().Add(limit)
	for interval := minPollInterval; !done(); interval = min(interval*3/2, maxPollInterval) {
		if time.Now().After(deadline) {
			return false
		}
		<-time.After(interval)
	}
	return true
}

// await polls until missing returns nil. After a timeout, it fails the test with the last error.
func (r *scenarioRun) await(missing func() error) {
	r.t.Helper()
	var err error
	if !poll(waitTimeout, func() bool { err = missing(); return err == nil }) {
		r.fatalf("after %v: %v", waitTimeout, err)
	}
}

// sleepMillis sleeps for a time given in the scenario, so that a timer of the server can fire.
func sleepMillis(millis int) { <-time.After(duration(millis)) }

func duration(millis int) time.Duration { return time.Duration(millis) * time.Millisecond }

// closesBeforeTimeout waits for a channel to be closed, and reports whether that happened within waitTimeout.
func closesBeforeTimeout(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	case <-time.After(waitTimeout):
		return false
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
