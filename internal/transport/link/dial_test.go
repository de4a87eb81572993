package link

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// fakeRemote is a Remote whose Connect method returns the errors in results, one per attempt.
type fakeRemote struct {
	results          []error
	attempts         int
	reportedFailures []int
}

func (r *fakeRemote) Connect() error {
	r.attempts++
	return r.results[r.attempts-1]
}

func (r *fakeRemote) ReportFailure(failures int, _ error) {
	r.reportedFailures = append(r.reportedFailures, failures)
}

func (r *fakeRemote) NextAttempt(failures int) (pause time.Duration, again bool) {
	return time.Duration(failures) * time.Second, r.attempts < len(r.results)
}

// KeepConnected dials again after each closed connection and each failure. It reports the first of several consecutive
// failures, and then every nth, as set by the FailureLogPolicy.
func TestKeepConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := errors.New("refused")
		r := &fakeRemote{results: []error{failed, failed, failed, nil, failed, ErrNotCounted, failed, ErrUnwanted, nil}}
		a := NewAcceptor(nil, nil, "", 0)
		start := time.Now()
		a.KeepConnected(r, func() FailureLogPolicy { return FailureLogPolicy{Connect: 3, Reconnect: 2} })
		if r.attempts != 8 || !slices.Equal(r.reportedFailures, []int{1, 3, 1, 2}) {
			t.Errorf("%d attempts, reported %v", r.attempts, r.reportedFailures)
		}
		if took := time.Since(start); took != 10*time.Second {
			t.Errorf("paused for %v", took)
		}
	})
}
