package devcluster

import (
	"sync/atomic"
	"testing"
)

// A handshake that times out on a busy machine does not fail the operation that waits for the leaf. [B-7]
func TestTimeoutIsNoRefusal(t *testing.T) {
	for text, want := range map[string]bool{"Authentication Timeout": false, "Authorization Violation": true} {
		var last atomic.Pointer[string]
		refusalLogger{silentLogger{}, &last}.Errorf("127.0.0.1:7422 - lid:1 - Leafnode Error '%s'", text)
		if isRefusal := last.Load() != nil; isRefusal != want {
			t.Errorf("%s: a refusal is %v, want %v", text, isRefusal, want)
		}
	}
}
