package link

import (
	"errors"
	"time"
)

// Remote is another server to which KeepConnected maintains a connection.
type Remote interface {
	// Connect dials and serves the connection until it ends. An error means that no connection was
	// made; see also ErrNotCounted and ErrUnwanted.
	Connect() error
	// ReportFailure logs a failed connection attempt. failures is the number of consecutive failures so far.
	ReportFailure(failures int, err error)
	// NextAttempt returns the pause before the next attempt, given the number of consecutive failures,
	// or false to give up.
	NextAttempt(failures int) (pause time.Duration, again bool)
}

var (
	// ErrNotCounted is returned by Remote.Connect for an attempt that counts as neither a success nor a failure, such
	// as one that reached only this server itself. The count of consecutive failures stays unchanged.
	ErrNotCounted = errors.New("no attempt at another server")
	// ErrUnwanted is returned by Remote.Connect if the server must not be dialed again.
	ErrUnwanted = errors.New("removed from the configuration")
)

// KeepConnected connects to r, and reconnects whenever the connection ends. It returns when r is removed from the
// configuration, when r gives up, or when the acceptor stops. logPolicy returns the current policy that selects the
// failures to log.
func (a *Acceptor) KeepConnected(r Remote, logPolicy func() FailureLogPolicy) {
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
			if logPolicy().ShouldLog(failures, connected) {
				r.ReportFailure(failures, err)
			}
		}
		pause, again := r.NextAttempt(failures)
		if !again || !a.SleepUnlessStopped(pause) {
			return
		}
	}
}
