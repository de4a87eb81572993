package netx

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"
)

// A request to a host that never accepts the connection ends after its lookups and its timeout.
func TestRequestTimeoutLeavesOutLookups(t *testing.T) {
	const timeout = 2 * time.Second
	for name, c := range map[string]struct {
		lookups []time.Duration
		want    time.Duration
	}{
		"an IP address":        {nil, timeout},
		"a second name server": {[]time.Duration{5 * time.Second}, 5*time.Second + timeout},
		"no name server":       {[]time.Duration{time.Hour}, lookupTimeout},
		"several slow lookups": {[]time.Duration{20 * time.Second, 20 * time.Second}, lookupTimeout + timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := WithRequestTimeout(t.Context(), timeout)
				defer cancel()
				client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
					trace := httptrace.ContextClientTrace(ctx)
					for _, d := range c.lookups {
						trace.DNSStart(httptrace.DNSStartInfo{})
						select {
						case <-time.After(d):
						case <-t.Context().Done():
						}
						trace.DNSDone(httptrace.DNSDoneInfo{})
					}
					<-t.Context().Done()
					return nil, net.ErrClosed
				}}}
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://host.test", nil)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				resp, err := client.Do(req)
				if err == nil {
					err = resp.Body.Close()
				}
				if took := time.Since(began); took != c.want || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("after %v: %v; want a timeout after %v", took, err, c.want)
				}
			})
		})
	}
}
