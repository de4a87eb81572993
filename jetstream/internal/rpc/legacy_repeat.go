package rpc

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
)

// Each server decides on its own whether it should respond to a request. While a server is leaving or a leader is
// changing, the servers can disagree, so that none of them responds. The server that received a request from the client
// therefore publishes the request again until there is a response. [JC-23]

const (
	// firstRepeatDelay is the delay before a request is first repeated. The delay doubles with each repetition.
	firstRepeatDelay = 200 * time.Millisecond
	// maxRepeats is the maximum number of times that a request is repeated. The last repetition is sent three seconds
	// after the request, before clients give up at five seconds.
	maxRepeats = 4
	// maxRepeatingRequests is the maximum number of requests that are being repeated at the same time. It is limited because
	// repetitions add to the load of servers that are already slow.
	maxRepeatingRequests = 256
)

// Message is a request as it was published in the system account.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte
}

// RequestRetrier republishes requests that have received no response. It is safe for concurrent use.
type RequestRetrier struct {
	// Immutable after construction; all are required.
	Broker *core.Broker
	System *core.Account   // the system account
	Stop   <-chan struct{} // closed to stop all repetitions

	numRepeating atomic.Int32 // number of requests that are currently being repeated
}

// RetryUntilResponse repeats a request until it receives a response. The request must have entered the system account
// through a service import, and must be safe for two servers to execute. A repetition takes the same path as the
// original request, so it cannot overtake the original. The call retains m and does not block.
func (r *RequestRetrier) RetryUntilResponse(m Message) {
	time.AfterFunc(firstRepeatDelay, func() {
		defer r.numRepeating.Add(-1)
		if r.numRepeating.Add(1) <= maxRepeatingRequests {
			r.retryRequest(m)
		}
	})
}

func (r *RequestRetrier) retryRequest(m Message) {
	reply := []byte(m.Reply)
	for n := 1; r.System.AwaitsResponse(reply); n++ {
		select {
		case <-r.Stop:
			return
		default:
		}
		p := r.Broker.NewPublisher(core.KindJetStream)
		p.PublishWithIntent(core.IntentServer, r.System, []byte(m.Subject), reply, m.Header, m.Payload)
		p.EndBatch()
		if n == maxRepeats {
			return
		}
		select {
		case <-time.After(firstRepeatDelay << n):
		case <-r.Stop:
			return
		}
	}
}
