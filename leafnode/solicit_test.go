package leafnode

import (
	"testing"
	"time"
)

// Versions are compared numerically, not as strings, so 2.9.10 is older than 2.10.0. [L-19]
func TestVersionsCompareNumerically(t *testing.T) {
	for version, want := range map[string]bool{"2.9.10": true, "2.10.0": false, "v2.10.0-beta": false, "2.15.2": false, "": true, "x": true} {
		if isOlderVersion(version, "2.10.0") != want {
			t.Errorf("old(%q) is not %v", version, want)
		}
	}
	if isOlderVersion("1.0.0", "") {
		t.Error("too old where any will do")
	}
}

// A negative reconnect interval is replaced by the default. The interval is also the upper bound of the random jitter,
// and a negative bound would cause a panic.
func TestNegativeReconnectInterval(t *testing.T) {
	m := new(Manager)
	m.currentSettings.Store(&Settings{ReconnectInterval: -time.Second})
	if pause, _ := m.newDialer(&Remote{}).NextAttempt(1); pause < defaultReconnectInterval {
		t.Errorf("the pause is %v, want at least %v", pause, defaultReconnectInterval)
	}
}
