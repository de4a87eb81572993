package monitor_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestPanicFailsOneRequest(t *testing.T) {
	b := newBench(t)
	b.monitor.Handle("/planted", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a secret") }))
	if code, body, _ := b.get("/planted"); code != http.StatusInternalServerError || !strings.HasPrefix(body, "internal error") ||
		strings.Contains(body, "secret") {
		t.Errorf("the response is %d %q", code, body)
	}
	if code, _, _ := b.get("/connz"); code != http.StatusOK {
		t.Errorf("the next page has status %d", code)
	}
}
