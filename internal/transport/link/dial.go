package link

import (
	"errors"
	"time"
)

// Remote is another server that is to stay connected.
type Remote interface {
	// Connect dials and serves the connection until it ends. An error means that no connection was
	// made; see also ErrNotCounted and ErrUnwanted.
	Connect() error
	// ReportFailure logs the latest of several consecutive failures.
	ReportFailure(failures int, err error)
	// NextAttempt returns the pause before the next attempt, given the number of consecutive failures,
	// or false to give up.
	NextAttempt(failures int) (pause time.Duration, again bool)
}

var (
	// ErrNotCounted marks an attempt that leaves the count of consecutive failures unchanged.
	ErrNotCounted = errors.New("no attempt at another server")
	// ErrUnwanted marks a server that must not be dialed again.
	ErrUnwanted = errors.New("removed from the configuration")
)

// KeepConnected dials another server whenever there is no connection to it, until it
// is removed from the configuration or the acceptor stops. reports returns the current
// settings.
func (a *Acceptor) KeepConnected(r Remote, reports func() Reports) {
	failures, connected := 0, false
	for {
		err := r.Connect()
		switch {
		case err == nil:
			failures, connected = 0, true
		case errors.Is(err, ErrUnwanted):
			return
		case !errors.Is(err, ErrNotCounted):
			failures++
			if reports().Due(failures, connected) {
				r.ReportFailure(failures, err)
			}
		}
		pause, again := r.NextAttempt(failures)
		if !again || !a.Pause(pause) {
			return
		}
	}
}
