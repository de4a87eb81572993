//go:build !unix

package harness

import "testing"

// LameDuck skips the test, because only Unix has a signal for lame duck mode.
func (p *process) LameDuck(t testing.TB) {
	t.Helper()
	t.Skip("SKIPPED: needs SIGUSR2")
}
