package jetstream

import (
	"net"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// A wire connects the accounts of two test servers, like a leafnode link between two JetStream domains. The hub sources
// streams from the edge, and reaches the edge's API under the prefix FAR.API.
type wire struct {
	edge, hub     *bench
	toEdge, toHub *lane
	fromHub       []*core.Subscription
	fromEdge      map[string]*core.Subscription // owned by toEdge
}

// hubInterestTracker tracks the hub's subscriptions to the subjects that an edge may send to.
type hubInterestTracker struct {
	mu       sync.Mutex
	subjects map[string]int32
	wire     *wire // nil while disconnected
}

// forwardedPrefixes lists the prefixes of the subjects that are forwarded from the edge to the hub.
var forwardedPrefixes = []string{"$JS.S.", "$JS.M.", "$JSC.R.", "deliver."}

// SubscriptionChanged implements core.SubscriptionObserver.
func (f *hubInterestTracker) SubscriptionChanged(s *core.Subscription, by int32) {
	subj := s.Subject()
	for _, c := range forwardedPrefixes {
		if !strings.HasPrefix(subj, c) {
			continue
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		was := f.subjects[subj]
		f.subjects[subj] += by
		if w := f.wire; w != nil && (was == 0) != (f.subjects[subj] == 0) {
			w.toEdge.add(func(*core.Publisher) { w.setForwarding(subj, was == 0) })
		}
		return
	}
}

// connect creates a wire between edge and hub, and starts forwarding messages.
func (f *hubInterestTracker) connect(edge, hub *bench) (*wire, error) {
	w := &wire{edge: edge, hub: hub, toEdge: newLane(edge), toHub: newLane(hub), fromEdge: map[string]*core.Subscription{}}
	for subj, to := range map[string]string{"FAR.API.>": api.Prefix, "$JS.FC.>": api.FlowPrefix} {
		prefix := strings.TrimSuffix(subj, ">")
		sub, err := hub.account.AddHandler(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			w.toEdge.forwardMessage(edge, m, to+strings.TrimPrefix(string(m.Subject), prefix))
			return true
		})
		if err != nil {
			return nil, err
		}
		w.fromHub = append(w.fromHub, sub)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for subj, n := range f.subjects {
		if n > 0 {
			w.toEdge.add(func(*core.Publisher) { w.setForwarding(subj, true) })
		}
	}
	f.wire = w
	return w, nil
}

// setForwarding starts or stops forwarding a subject to the hub.
func (w *wire) setForwarding(subj string, some bool) {
	if old := w.fromEdge[subj]; old != nil {
		w.edge.account.RemoveHandler(old)
		delete(w.fromEdge, subj)
	}
	if !some {
		return
	}
	sub, err := w.edge.account.AddHandler(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		w.toHub.forwardMessage(w.hub, m, string(m.Subject))
		return true
	})
	if err != nil {
		panic(err) // unreachable: the hub has subscribed to the same subject
	}
	w.fromEdge[subj] = sub
}

// dropAllMessages makes the wire drop all messages silently.
func (w *wire) dropAllMessages() {
	w.toEdge.end()
	w.toHub.end()
}

// disconnect closes the wire and drops the messages in flight.
func (f *hubInterestTracker) disconnect() {
	f.mu.Lock()
	w := f.wire
	f.wire = nil
	f.mu.Unlock()
	if w == nil {
		return
	}
	w.dropAllMessages()
	<-w.toEdge.done
	<-w.toHub.done
	for _, sub := range w.fromHub {
		w.hub.account.RemoveHandler(sub)
	}
	for _, sub := range w.fromEdge {
		w.edge.account.RemoveHandler(sub)
	}
}

// lane is one direction of a wire. It runs queued functions in order, on its own goroutine, on the receiving side.
type lane struct {
	publish *core.Publisher
	wake    chan struct{}
	done    chan struct{}

	mu    sync.Mutex
	list  []func(*core.Publisher)
	ended bool
}

func newLane(to *bench) *lane {
	nobody, _ := net.Pipe()
	l := &lane{publish: to.broker.NewConn(nobody, core.KindClient, nil).Publisher(), wake: make(chan struct{}, 1), done: make(chan struct{})}
	go l.run()
	return l
}

func (l *lane) run() {
	defer close(l.done)
	for range l.wake {
		l.mu.Lock()
		list, ended := l.list, l.ended
		l.list = nil
		l.mu.Unlock()
		if ended {
			return
		}
		for _, do := range list {
			do(l.publish)
		}
		l.publish.EndBatch()
	}
}

func (l *lane) add(do func(*core.Publisher)) {
	l.mu.Lock()
	if !l.ended {
		l.list = append(l.list, do)
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *lane) end() {
	l.mu.Lock()
	l.ended = true
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// forwardMessage publishes a message on the other side.
func (l *lane) forwardMessage(to *bench, m *core.Msg, subj string) {
	reply := string(m.Reply)
	deliver := string(m.DeliverSubject)
	header := string(m.Header())
	payload := string(m.Payload())
	l.add(func(p *core.Publisher) {
		if deliver == "" { // it may be a request, which a link carries too
			p.PublishWithIntent(core.IntentServer, to.account, []byte(subj), []byte(reply), []byte(header), []byte(payload))
			return
		}
		p.PublishToUserSubject(to.account, []byte(subj), []byte(reply), []byte(deliver), []byte(header), []byte(payload))
	})
}
