package livepage

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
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

// keptSpan is how long the page remembers a silent server, and its traces after the last listener has left.
const keptSpan = 10 * time.Minute

var errTooManyListeners = fmt.Errorf("too many pages are open, the limit is %d: close one", maxListeners)

// viewBroadcaster shares one polling loop among all listeners, which are the browsers that have the page open. The loop
// runs only while there is at least one listener.
type viewBroadcaster struct {
	system System

	mu        sync.Mutex // guards the fields below; held while a loop starts or stops, so that loops never overlap
	listeners int
	loop      *pollLoop   // nil while there are no listeners
	expiry    *time.Timer // releases the collected data after the last listener has left

	collected atomic.Pointer[collectedData] // nil if the page has not been open lately
}

// collectedData holds the data that polling has collected. It is kept for keptSpan after the polling loop stops, so
// that reloading the page or switching tabs does not clear the list of traces.
type collectedData struct {
	state  *systemState
	traces traceStore
	flows  flowCache
}

// pollLoop polls the servers and builds the views that are sent to all listeners.
type pollLoop struct {
	*collectedData
	survey       MonitorPoller
	destinations traceDestSubscriptions
	closers      []func() // functions that close the poller and the subscriptions to traces
	stop         chan struct{}
	goroutines   group.Group

	mu          sync.Mutex    // guards the fields below
	view        []byte        // the latest View, encoded as JSON
	viewChanged chan struct{} // closed and replaced when a new view is published
	inbox       responseInbox
}

// addListener registers a listener and returns the polling loop, which it starts if this is the first listener.
func (h *viewBroadcaster) addListener() (*pollLoop, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == maxListeners {
		return nil, errTooManyListeners
	}
	if h.loop == nil {
		l := &pollLoop{collectedData: h.collected.Load(), stop: make(chan struct{}), viewChanged: make(chan struct{})}
		if l.collectedData == nil {
			// Trace IDs count up from the current time, so that the URL of a discarded trace never refers to a newer
			// trace.
			l.collectedData = &collectedData{state: newSystemState(), traces: traceStore{lastID: time.Now().UnixMilli(), isErased: h.system.IsErased}}
		}
		if err := l.subscribe(h.system); err != nil {
			l.unsubscribe()
			return nil, err
		}
		h.collected.Store(l.collectedData)
		l.goroutines.Go("live page", l.run)
		h.loop = l
	}
	h.listeners++
	return h.loop, nil
}

// removeListener unregisters a listener. If it was the last listener, removeListener stops the polling loop and waits
// for it to exit.
func (h *viewBroadcaster) removeListener(l *pollLoop) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listeners--
	if h.listeners > 0 {
		return
	}
	h.loop = nil
	close(l.stop)
	l.goroutines.Wait()
	if h.expiry != nil {
		h.expiry.Stop()
	}
	h.expiry = time.AfterFunc(keptSpan, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.loop == nil {
			h.collected.Store(nil)
		}
	})
}

// subscribe creates the MonitorPoller and subscribes to traces. The caller must call unsubscribe even if subscribe
// fails.
func (l *pollLoop) subscribe(s System) (err error) {
	l.survey, err = s.StartSurvey(l.receive)
	if err != nil {
		return err
	}
	l.closers = append(l.closers, l.survey.Close)
	l.destinations.watch, l.destinations.into = s.Watch, &l.traces
	if err := l.destinations.renew(); err != nil {
		return err
	}
	l.closers = append(l.closers, func() { l.destinations.stop() })
	stop, err := s.WatchSamples(l.traces.receiveSample)
	if err == nil {
		l.closers = append(l.closers, stop)
	}
	return err
}

func (l *pollLoop) unsubscribe() {
	for _, stop := range l.closers {
		stop()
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
	defer l.unsubscribe()
	l.state.pollingSince = time.Now()
	pace := newPollSchedule()
	wait := firstInterval
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		err := errors.Join(l.survey.Ask(pace.takeDueRequests(time.Now())), l.destinations.renew())
		select {
		case <-l.stop:
			return
		case <-timer.C:
		}
		l.mu.Lock()
		in := l.inbox
		l.inbox = responseInbox{}
		l.mu.Unlock()
		pace.addResponseSizes(&in)
		v := l.state.update(&in, time.Now())
		pace.setNumConsumers(l.state.mostConsumers())
		v.Traces, v.SkippedTraces = l.traces.view(), l.traces.numSkipped()
		if err != nil {
			v.Notes = append(v.Notes, err.Error())
		}
		l.publish(v)
		wait = min(2*wait, defaultInterval)
		if wait == defaultInterval {
			wait = l.state.pollInterval()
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
