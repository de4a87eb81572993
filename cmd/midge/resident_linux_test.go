package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// A server that is ready has a smaller resident set than it had during startup.
func TestServerReleasesStartupPages(t *testing.T) {
	server := exec.CommandContext(t.Context(), staticBinary(t), "-a", "127.0.0.1", "-p", "-1", "--ready-json")
	out, err := server.StdoutPipe()
	if err := errors.Join(err, server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the context has killed it
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("no ready line: %v", err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", server.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	_, sizes, _ := strings.Cut(string(status), "VmHWM:")
	var peakKiB, residentKiB int
	if _, err := fmt.Sscanf(sizes, "%d kB\nVmRSS: %d kB", &peakKiB, &residentKiB); err != nil {
		t.Skipf("SKIPPED: the kernel does not report the peak resident set: %v", err)
	}
	if residentKiB >= peakKiB {
		t.Errorf("%d KiB are resident, want less than the peak of %d KiB", residentKiB, peakKiB)
	}
}
