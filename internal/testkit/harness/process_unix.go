//go:build unix

package harness

import (
	"errors"
	"sync"
	"syscall"
	"testing"
)

// LameDuck sends the signal for lame duck mode. [C-15]
func (p *process) LameDuck(t testing.TB) {
	t.Helper()
	p.signal(t, syscall.SIGUSR2)
}

// Pause freezes a server with SIGSTOP until resume is called or the test ends. It returns once all threads have
// stopped: on a loaded machine, they keep running for a while after the signal has been sent.
func Pause(t testing.TB, srv Server) (resume func()) {
	t.Helper()
	p, ok := srv.(*process)
	if !ok {
		t.Fatal("only the binary can be paused")
	}
	p.signal(t, syscall.SIGSTOP)
	if !p.isPaused.Swap(true) { // the kernel reports a stop only once
		p.awaitStop()
	}
	resume = sync.OnceFunc(func() {
		p.isPaused.Store(false)
		_ = p.cmd.Process.Signal(syscall.SIGCONT) // it may have been killed
	})
	t.Cleanup(resume)
	return resume
}

// awaitStop waits until the process has stopped or ended.
func (p *process) awaitStop() {
	for {
		if _, err := syscall.Wait4(p.cmd.Process.Pid, nil, syscall.WUNTRACED, nil); !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// SkipIfFileLimitBelow skips the test if the process's limit on open files is below n. Each end of a connection counts
// as one file.
func SkipIfFileLimitBelow(t testing.TB, n uint64) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil && limit.Max < n {
		t.Skipf("SKIPPED: needs %d open files, the limit is %d", n, limit.Max)
	}
}
