package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A script may make a call before midge dev listens.
func TestDialControlWaitsForListener(t *testing.T) {
	addr := harness.FreeAddr(t)
	synctest.Test(t, func(t *testing.T) {
		result := make(chan error, 1)
		go func() {
			c, err := dialControl(t.Context(), "tcp", addr)
			if err == nil {
				c.Close()
			}
			result <- err
		}()
		synctest.Wait() // the first attempt has failed
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}

func TestDialControlGivesUp(t *testing.T) {
	addr := harness.FreeAddr(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		start := time.Now()
		if _, err := dialControl(ctx, "tcp", addr); err == nil || time.Since(start).Round(time.Second) != 2*time.Second {
			t.Errorf("got %v after %v, want an error after 2s", err, time.Since(start))
		}
		cancel()
		start = time.Now()
		if _, err := dialControl(ctx, "tcp", addr); !errors.Is(err, context.Canceled) || time.Since(start) > 0 {
			t.Errorf("got %v after %v, want a cancellation at once", err, time.Since(start))
		}
	})
}

// An empty name, as from an unset shell variable, would change the path of the call. So would a name of dots.
func TestDevRefusesEmptyName(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the command sent %s %s", r.Method, r.URL)
	}))
	defer api.Close()
	for _, command := range []string{"kill", "step-down", "clear"} {
		for _, name := range []string{"", ".", ".."} {
			p := newTestProgram(nil)
			status := p.run([]string{"dev", command, name, "--control", api.URL})
			if status != 1 || !strings.Contains(p.errs.String(), `"`+name+`" is not a valid`) {
				t.Errorf("midge dev %s %q: status %d, %s", command, name, status, p.errs.String())
			}
		}
	}
}
