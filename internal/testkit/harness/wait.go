package harness

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// timeout is the default limit for waits in a test. It is generous even for a slow host, because it is only meant to
// catch hangs.
const timeout = 20 * time.Second

// The pause between two checks of a condition is an eighth of the time waited so far, within these bounds. Many
// conditions are requests, which would otherwise take the processors from the servers that they wait for.
const (
	minPollInterval = 2 * time.Millisecond
	maxPollInterval = 50 * time.Millisecond
)

// pauseBetweenPolls waits until the next check of a condition that has been awaited since began.
func pauseBetweenPolls(began time.Time) {
	time.Sleep(min(max(time.Since(began)/8, minPollInterval), maxPollInterval))
}

// WaitUntil polls until a condition holds. what describes the condition in the failure message.
func WaitUntil(t testing.TB, what string, condition func() bool) {
	t.Helper()
	WaitUpTo(t, timeout, what, condition)
}

// WaitUpTo is WaitUntil with its own timeout, for slow conditions such as an election.
func WaitUpTo(t testing.TB, timeout time.Duration, what string, condition func() bool) {
	t.Helper()
	for began := time.Now(); ; pauseBetweenPolls(began) {
		isLastCheck := time.Since(began) > timeout
		if condition() {
			return
		}
		if isLastCheck {
			t.Fatalf("waited %v in vain: %s", timeout, what)
		}
	}
}

// AwaitLog waits until a server has logged each of the texts. A line may reach the log after a client has seen the
// event that it describes.
func AwaitLog(t testing.TB, srv Server, texts ...string) {
	t.Helper()
	for _, text := range texts {
		WaitUntil(t, "the log has "+text, func() bool { return strings.Contains(srv.Log(), text) })
	}
}

// Receive waits for a value of a channel.
func Receive[T any](t testing.TB, what string, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(timeout):
		t.Fatalf("waited %v in vain: %s", timeout, what)
		panic("unreachable")
	}
}

// Parallel calls work(i) for each i from 0 to n-1, on width goroutines. A goroutine stops at its first error, and any
// error fails the test.
func Parallel(t testing.TB, n, width int, work func(i int) error) {
	t.Helper()
	var next atomic.Int64
	var wg sync.WaitGroup
	for range width {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := work(i); err != nil {
					t.Errorf("%d of %d: %v", i, n, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
}
