package rpc

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A server that stops together with its peers does not wait for their responses.
func TestCloseEndsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.New(new(group.Group), new(testutil.Log))
		ep := NewEndpoint(Options{Server: "N", Broker: b, System: b.Account("$SYS")})
		began := time.Now()
		time.AfterFunc(time.Second, ep.Close)
		err := ep.Call("M", "method", nil, nil, nil)
		if took := time.Since(began); !errors.Is(err, ErrNoResponse) || took != time.Second {
			t.Errorf("the call returns %v after %v, want ErrNoResponse after 1s", err, took)
		}
	})
}
