package rpc

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
)

// Each server decides by itself whether a call is its to answer. While a server leaves or a leader
// changes they disagree, and a call may find nobody. So the server where a call entered the system
// publishes it again until it is answered. [JC-23]

const (
	// firstRepeat is how long a call waits for its first repetition. Each wait is twice the last.
	firstRepeat = 200 * time.Millisecond
	// maxRepeats makes the last one come after three seconds: clients give up after five.
	maxRepeats = 4
	// maxRepeated bounds the calls that are being repeated, which add to the load of slow servers.
	maxRepeated = 256
)

// Message is a call as it was published in the system account.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte
}

// Repeater publishes calls again that nobody has answered. Any goroutine may use it.
type Repeater struct {
	// Immutable after construction; all are required.
	Broker *core.Broker
	System *core.Account
	Stop   <-chan struct{} // closed when nothing is to be repeated any more

	repeated atomic.Int32 // calls that were repeated and are still watched
}

// Watch repeats a call that an import has brought into the system account until it is answered. The
// call must be harmless if two servers carry it out. A repetition takes the same way as the call, so
// it does not overtake it. Watch keeps m and does not wait.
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
