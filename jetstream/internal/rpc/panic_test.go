package rpc

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

func TestPanicFailsOneRequest(t *testing.T) {
	log := new(testutil.Log)
	b := core.New(new(group.Group), log)
	ep := NewEndpoint(Options{Server: "N", Broker: b, System: b.Account("$SYS"), Serve: func(*core.Publisher, *Request) (any, *api.Error) { panic("planted") }})
	_, err := ep.serveRequest(b.NewPublisher(core.KindJetStream), &Request{Method: "serve"})
	if err == nil || err.Description != core.ErrInternal.Error() || !log.Has(`Panic in another server's request "serve": "planted"`) {
		t.Errorf("the response is %v, and the log:\n%s", err, log)
	}
}
