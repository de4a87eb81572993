package livepage

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

// maxListeners is the maximum number of browser tabs that may have the live page open at a time.
const maxListeners = 32

// Intervals for polling the servers. The interval is short at first, so that the first view appears quickly. The second
// view, which adds message rates, follows soon after. Large systems are polled less often.
const (
	firstInterval          = 200 * time.Millisecond
	defaultInterval        = 2 * time.Second
	maxInterval            = 10 * time.Second
	serversPerIntervalStep = 50 // number of servers that lengthens the interval by one defaultInterval
)

var errTooManyListeners = fmt.Errorf("too many pages are open, the limit is %d: close one", maxListeners)

// hub shares one polling loop among all listeners, which are the browsers that have the page open. The loop runs only
// while there is at least one listener.
type hub struct {
	startSurvey SurveyStarter
	watch       Watcher

	mu        sync.Mutex // guards the fields below
	listeners int
	loop      *pollLoop // nil while there are no listeners
}

// pollLoop polls the servers and builds the views that are sent to all listeners.
type pollLoop struct {
	survey     Survey
	unwatch    func() // stops the Watcher
	stop       chan struct{}
	goroutines group.Group

	mu          sync.Mutex    // guards the fields below
	view        []byte        // the latest View, encoded as JSON
	viewChanged chan struct{} // closed and replaced when a new view is published
	inbox       inbox

	traces traceStore
}

// addListener registers a listener and returns the polling loop, which it starts if this is the first listener.
func (h *hub) addListener() (*pollLoop, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == maxListeners {
		return nil, errTooManyListeners
	}
	if h.loop == nil {
		l := &pollLoop{stop: make(chan struct{}), viewChanged: make(chan struct{})}
		var err error
		if l.survey, err = h.startSurvey(l.receive); err != nil {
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

// removeListener unregisters a listener. If it was the last listener, removeListener stops the polling loop and waits
// for it to exit.
func (h *hub) removeListener(l *pollLoop) {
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

// latest returns the latest view as JSON, or nil if there is none yet. The returned channel is closed when a newer
// view is available.
func (l *pollLoop) latest() ([]byte, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view, l.viewChanged
}

// receive queues a server's response for the next view.
func (l *pollLoop) receive(page string, body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inbox.add(page, body)
}

// run polls the servers until the loop is stopped. Just before each new poll, it builds and publishes a view from the
// responses received since the previous poll.
func (l *pollLoop) run() {
	defer l.survey.Close()
	defer l.unwatch()
	known, pace := newSystemState(), newPollSchedule()
	wait := firstInterval
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		err := l.survey.Ask(pace.takeDueRequests(time.Now()))
		select {
		case <-l.stop:
			return
		case <-timer.C:
		}
		l.mu.Lock()
		in := l.inbox
		l.inbox = inbox{}
		l.mu.Unlock()
		pace.addResponseSizes(&in)
		v := known.update(&in, time.Now())
		v.Traces = l.traces.view()
		if err != nil {
			v.Notes = append(v.Notes, err.Error())
		}
		l.publish(v)
		wait = min(2*wait, defaultInterval)
		if wait == defaultInterval {
			wait = min(maxInterval, defaultInterval*time.Duration(1+len(known.servers)/serversPerIntervalStep))
		}
		timer.Reset(wait)
	}
}

// publish stores v as the latest view and wakes the listeners.
func (l *pollLoop) publish(v *View) {
	text, err := json.Marshal(v)
	if err != nil { // cannot happen: a view can always be encoded
		text = []byte(`{"notes":["The page cannot be made."]}`)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.view = text
	close(l.viewChanged)
	l.viewChanged = make(chan struct{})
}
