package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// StartBinaryInNamespace is like StartBinary, but runs the server in a network namespace that the test has made with
// the program ip. The configuration must set listen and http to addresses that the test can reach.
func StartBinaryInNamespace(t testing.TB, ip, namespace, config string) Server {
	t.Helper()
	// The script has the binary's name and keeps its process ID, because both are part of the name of the ports file.
	script := filepath.Join(t.TempDir(), filepath.Base(Binary(t)))
	text := fmt.Sprintf("#!/bin/sh\nexec %q netns exec %q %q \"$@\"\n", ip, namespace, Binary(t))
	if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return startProgram(t, script, config)
}
