package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// The reload command of the systemd unit fails if the server refuses the configuration, and only then.
func TestUnitReloadReportsResult(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../deploy/systemd/midge.service")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "midge.conf")
	os.WriteFile(file, []byte("server_name: a"), 0o600)
	p := startProcess(t, nil, "-a", "127.0.0.1", "-p", "-1", "-c", file)
	defer p.signalAndWait(t, syscall.SIGTERM)
	line := regexp.MustCompile(`ExecReload=/usr/bin/midge (.*)`).FindSubmatch(unit)[1]
	args := strings.Fields(strings.ReplaceAll(string(line), "${MAINPID}", strconv.Itoa(p.ready.Pid)))
	for config, refused := range map[string]bool{
		"server_name: a, max_payload: 1000": false,
		"server_name: a, max_paylod: 1000":  true,
		"server_name: b":                    true, // valid, but needs a restart
	} {
		os.WriteFile(file, []byte(config), 0o600)
		out, err := midgeCommand(t, nil, args...).CombinedOutput()
		if (err != nil) != refused || strings.Contains(string(out), "refused the configuration") != refused {
			t.Errorf("%s: %v, %s", config, err, out)
		}
	}
}
