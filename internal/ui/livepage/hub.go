package livepage

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

// maxListeners is how many pages may be open at a time.
const maxListeners = 32

// How often the servers are asked. The first view comes soon, the second one has rates; a large
// system is asked less often.
const (
	firstInterval  = 200 * time.Millisecond
	usualInterval  = 2 * time.Second
	longInterval   = 10 * time.Second
	serversPerStep = 50 // the interval grows by one step for each so many servers
)

var errFull = fmt.Errorf("too many pages are open, the limit is %d: close one", maxListeners)

// hub runs one loop that observes the system while there are listeners, and none otherwise.
type hub struct {
	source Source
	watch  Watcher

	mu        sync.Mutex // guards the fields below
	listeners int
	loop      *loop // nil while nobody looks
}

// loop observes the system for all listeners.
type loop struct {
	survey     Survey
	unwatch    func()
	stop       chan struct{}
	goroutines group.Group

	mu   sync.Mutex // guards the fields below
	view []byte     // the latest, as JSON
	next chan struct{}
	in   inbox

	traces traces
}

// addListener adds a listener. The first one starts the loop.
func (h *hub) addListener() (*loop, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == maxListeners {
		return nil, errFull
	}
	if h.loop == nil {
		l := &loop{stop: make(chan struct{}), next: make(chan struct{})}
		var err error
		if l.survey, err = h.source(l.receive); err != nil {
			return nil, err
		}
		if l.unwatch, err = h.watch(l.traces.receive); err != nil {
			l.survey.Close()
			return nil, err
		}
		l.goroutines.Go("live page", l.run)
		h.loop = l
	}
	h.listeners++
	return h.loop, nil
}

// removeListener removes a listener. The last one waits for the end of the loop.
func (h *hub) removeListener(l *loop) {
	h.mu.Lock()
	h.listeners--
	last := h.listeners == 0
	if last {
		h.loop = nil
	}
	h.mu.Unlock()
	if last {
		close(l.stop)
		l.goroutines.Wait()
	}
}

// latest returns the latest view, nil before the first one, and a channel that is closed when
// there is another.
func (l *loop) latest() ([]byte, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view, l.next
}

// receive handles a server's response.
func (l *loop) receive(page string, answer []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.in.add(page, answer)
}

// run polls the servers, and publishes their responses just before each next poll.
func (l *loop) run() {
	defer l.survey.Close()
	defer l.unwatch()
	known, pace := newKnown(), newPace()
	wait := firstInterval
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		err := l.survey.Ask(pace.due(time.Now()))
		select {
		case <-l.stop:
			return
		case <-timer.C:
		}
		l.mu.Lock()
		in := l.in
		l.in = inbox{}
		l.mu.Unlock()
		pace.addSizes(&in)
		v := known.update(&in, time.Now())
		v.Traces = l.traces.view()
		if err != nil {
			v.Notes = append(v.Notes, err.Error())
		}
		l.publish(v)
		wait = min(2*wait, usualInterval)
		if wait == usualInterval {
			wait = min(longInterval, usualInterval*time.Duration(1+len(known.servers)/serversPerStep))
		}
		timer.Reset(wait)
	}
}

// publish makes a view the latest one.
func (l *loop) publish(v *View) {
	text, err := json.Marshal(v)
	if err != nil { // cannot happen: a view can always be encoded
		text = []byte(`{"notes":["The page cannot be made."]}`)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.view = text
	close(l.next)
	l.next = make(chan struct{})
}
