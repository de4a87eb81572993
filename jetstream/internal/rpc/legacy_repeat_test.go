package rpc

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/protocol"
)

// A request is repeated at growing intervals until it gets a response, the server stops, or its client has given
// up. [JC-23]
func TestRequestsAreRepeatedUntilResponse(t *testing.T) {
	const never = 0
	for _, c := range []struct {
		name            string
		responds, stops int     // the arrival, counted from 1, at which the service responds or the server stops
		want            []int64 // when it arrives, in milliseconds
	}{
		{"response at once", 1, never, []int64{0}},
		{"response the third time", 3, never, []int64{0, 200, 600}},
		{"no response", never, never, []int64{0, 200, 600, 1400, 3000}},
		{"the server stops", never, 1, []int64{0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			workers, stop := new(group.Group), make(chan struct{})
			b := core.New(workers, new(testutil.Log))
			system, app := b.Account("SYS"), b.Account("APP")
			im, err := core.NewServiceImport(system, "service", "service", false, &core.Export{Subject: "service", IsService: true})
			if err == nil {
				err = app.SetServiceImports([]*core.ServiceImport{im})
			}
			if err != nil {
				t.Fatal(err)
			}
			r, began := &RequestRetrier{Broker: b, System: system, Stop: stop}, time.Now()
			arrivals := make(chan int64, 100)
			_, err = system.AddHandler("service", "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
				arrivals <- time.Since(began).Milliseconds()
				if len(arrivals) == 1 {
					r.RetryUntilResponse(Message{Subject: "service", Reply: string(m.Reply)})
				}
				switch len(arrivals) {
				case c.responds:
					p.PublishToUserSubject(system, slices.Clone(m.Reply), nil, nil, nil, []byte("response"))
				case c.stops:
					close(stop)
				}
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
			p := b.NewPublisher(core.KindJetStream)
			p.PublishToUserSubject(app, []byte("service"), []byte("inbox"), nil, nil, nil)
			p.EndBatch()
			<-time.After(time.Minute)
			var got []int64
			for len(arrivals) > 0 {
				got = append(got, <-arrivals)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: the request arrives after %v ms, want %v", c.name, got, c.want)
			}
			b.CloseAll(protocol.ServerShutdown)
			workers.Wait()
		})
	}
}
