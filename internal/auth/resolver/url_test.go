package resolver

import (
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A response is limited after it is decompressed.
func TestURLLimitsTheResponse(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		z, zeros := gzip.NewWriter(w), make([]byte, 1<<20)
		for err := error(nil); err == nil; err = z.Flush() { // until the client hangs up
			_, _ = z.Write(zeros)
		}
	}))
	defer web.Close()
	u := NewURL(web.URL, time.Minute, nil)
	defer u.Close()
	if _, err := u.Load("A"); err == nil || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("an endless response: %v", err)
	}
}
