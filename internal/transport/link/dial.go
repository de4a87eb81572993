package link

import (
	"errors"
	"syscall"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// Remote is another server to which KeepConnected maintains a connection.
type Remote interface {
	// Connect dials and serves the connection until it ends. An error means that no connection was
	// made; see also ErrNotCounted and ErrUnwanted.
	Connect() error
	// ReportFailure logs a failed connection attempt with LogDialFailure. failures is the number of consecutive
	// failures so far.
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

// A server that cannot be reached is no error while it may merely be starting. [JC-117]
const (
	// restartGrace is how long a server may be away after its connection has ended. Its replacement may have to wait
	// for a volume.
	restartGrace = 2 * time.Minute
	// startGrace is how long a server may refuse the first connection. The servers of a system never start at the same
	// moment.
	startGrace = 10 * time.Second
)

// expectedFailure is the error of an attempt to reach a server that may be starting.
type expectedFailure struct{ error }

// LogDialFailure logs a failure that KeepConnected has reported. target completes "to connect".
func LogDialFailure(log core.Logger, target string, failures int, err error) {
	if _, isExpected := errors.AsType[expectedFailure](err); isExpected {
		log.Noticef("Waiting to connect %s (attempt %d): %v", target, failures, err)
	} else {
		log.Errorf("Error trying to connect %s (attempt %d): %v", target, failures, err)
	}
}

// KeepConnected connects to r, and reconnects whenever the connection ends. It returns when r is removed from the
// configuration, when r gives up, or when the acceptor stops. logPolicy returns the current policy that selects the
// failures to log. The first one that is an error is always logged.
func (a *Acceptor) KeepConnected(r Remote, logPolicy func() FailureLogPolicy) {
	failures, connected := 0, false
	awaySince, wasExpected := time.Time{}, false
	for {
		err := r.Connect()
		switch {
		case err == nil:
			failures, connected = 0, true
		case errors.Is(err, ErrUnwanted):
			return
		case !errors.Is(err, ErrNotCounted):
			failures++
			if failures == 1 {
				awaySince = time.Now()
			}
			away := time.Since(awaySince)
			isExpected := (connected && away < restartGrace) || (away < startGrace && errors.Is(err, syscall.ECONNREFUSED))
			if isExpected {
				err = expectedFailure{err}
			}
			if logPolicy().ShouldLog(failures, connected) || (wasExpected && !isExpected) {
				r.ReportFailure(failures, err)
			}
			wasExpected = isExpected
		}
		pause, again := r.NextAttempt(failures)
		if !again || !a.SleepUnlessStopped(pause) {
			return
		}
	}
}
