package rpc

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
)

// Each server decides by itself whether it is the one to respond to a request. While a server leaves or a
// leader changes they disagree, and nobody may respond. So the server where a request entered the system
// publishes it again until it is answered. [JC-23]

const (
	// firstRepeat is how long a request waits for its first repetition. Each wait is twice the last.
	firstRepeat = 200 * time.Millisecond
	// maxRepeats puts the last repetition at three seconds: clients give up after five.
	maxRepeats = 4
	// maxRepeated bounds the requests that are being repeated, which add to the load of slow servers.
	maxRepeated = 256
)

// Message is a request as it was published in the system account.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte
}

// Repeater republishes requests that nobody has answered. Any goroutine may use it.
type Repeater struct {
	// Immutable after construction; all are required.
	Broker *core.Broker
	System *core.Account
	Stop   <-chan struct{} // closed when nothing is to be repeated any more

	repeated atomic.Int32 // requests that were repeated and are still watched
}

// Watch repeats a request that an import has brought into the system account until it is answered. The request
// must be harmless if two servers execute it. A repetition takes the same path as the original, so it does not
// overtake it. Watch keeps m and does not wait.
func (r *Repeater) Watch(m Message) {
	time.AfterFunc(firstRepeat, func() {
		defer r.repeated.Add(-1)
		if r.repeated.Add(1) <= maxRepeated {
			r.repeat(m)
		}
	})
}

func (r *Repeater) repeat(m Message) {
	reply := []byte(m.Reply)
	for n := 1; r.System.AwaitsResponse(reply); n++ {
		select {
		case <-r.Stop:
			return
		default:
		}
		p := r.Broker.NewPublisher(core.KindJetStream)
		p.PublishFor(core.IntentServer, r.System, []byte(m.Subject), reply, m.Header, m.Payload)
		p.EndBatch()
		if n == maxRepeats {
			return
		}
		select {
		case <-time.After(firstRepeat << n):
		case <-r.Stop:
			return
		}
	}
}
