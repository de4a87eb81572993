package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/faults/outages"
)

// A model of a client library decides when to pull, and what a status means. This file gives it the rest: a connection,
// for which it uses only the core of nats.go, and a durable consumer.

// forever stands for no timeout.
const forever = time.Hour

var errNoMessages = errors.New("no messages in time")

// pull is the body of a pull request.
type pull struct {
	Batch     int           `json:"batch"`
	Expires   time.Duration `json:"expires,omitempty"`
	Heartbeat time.Duration `json:"idle_heartbeat,omitempty"`
	NoWait    bool          `json:"no_wait,omitempty"`
}

// The codes of arrivals that are no statuses.
const (
	gotMessage = -iota
	gotReconnect
	gotNothing
	gotClosed // the applications are closed
)

// arrival is what a worker gets while it waits.
type arrival struct {
	code        int // of a status, or one of the constants above
	description string
	subject     string
	left        int // the messages that an ended pull still asked for
	hasCounts   bool
}

func (a arrival) isEnd() bool { return a.code >= 400 }

func (a arrival) isLeadershipChange() bool { return a.description == "Leadership Change" }

func (a arrival) toError() error {
	switch a.code {
	case gotNothing, gotClosed:
		return errNoMessages
	case 503:
		return nats.ErrNoResponders
	}
	return fmt.Errorf("status %d %s", a.code, a.description)
}

// worker is one client of a model. One goroutine uses it.
type worker struct {
	*outages.Client
	sub        *nats.Subscription
	inbox      string // the reply subject of the next pull
	msgs       chan *nats.Msg
	reconnects chan struct{}
	numPulls   int
}

func newWorker(c *outages.Client) (*worker, error) {
	w := &worker{Client: c, reconnects: make(chan struct{}, 1)}
	c.Conn().SetReconnectHandler(func(*nats.Conn) {
		select {
		case w.reconnects <- struct{}{}:
		default:
		}
	})
	_, err := c.CreateDurable()
	return w, err
}

// openInbox replaces the worker's inbox. A wildcard inbox gives each pull a reply subject of its own.
func (w *worker) openInbox(isWildcard bool) {
	w.closeInbox()
	w.inbox, w.msgs = nats.NewInbox(), make(chan *nats.Msg, 4096)
	subject := w.inbox
	if isWildcard {
		subject += ".*"
	}
	w.sub, _ = w.Conn().ChanSubscribe(subject, w.msgs) // fails only once the applications are closed
}

func (w *worker) closeInbox() {
	if w.sub != nil {
		_ = w.sub.Unsubscribe() // fails only once the applications are closed
		w.sub = nil
	}
}

func (w *worker) send(p pull) {
	if w.sub == nil {
		return
	}
	w.numPulls++
	w.inbox = strings.Replace(w.sub.Subject, "*", strconv.Itoa(w.numPulls), 1)
	err := w.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+outages.Streams[0]+"."+w.Name, w.inbox, must(json.Marshal(p)))
	if err != nil {
		w.Report(err)
	}
}

// await returns the next arrival. It acknowledges and reports a message.
func (w *worker) await(timeout time.Duration) arrival {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case m := <-w.msgs:
		return w.take(m)
	case <-w.reconnects:
		return arrival{code: gotReconnect}
	case <-timer.C:
		return arrival{code: gotNothing}
	case <-w.Context().Done():
		return arrival{code: gotClosed}
	}
}

func (w *worker) take(m *nats.Msg) arrival {
	code, err := strconv.Atoi(m.Header.Get("Status"))
	if err != nil {
		w.Handle(m)
		return arrival{code: gotMessage}
	}
	left, err := strconv.Atoi(m.Header.Get("Nats-Pending-Messages"))
	return arrival{code: code, description: m.Header.Get("Description"), subject: m.Subject, left: left, hasCounts: err == nil}
}

// takeQueued handles what has arrived since the last call of a library, until it has the given number of messages. It
// drops statuses, and returns the number of messages.
func (w *worker) takeQueued(limit int) (n int) {
	for n < limit && len(w.msgs) > 0 {
		if w.take(<-w.msgs).code == gotMessage {
			n++
		}
	}
	return n
}

// countWaiting asks for the consumer's info, and returns the number of its waiting pulls.
func (w *worker) countWaiting() (int, error) {
	ctx, cancel := context.WithTimeout(w.Context(), requestTimeout)
	defer cancel()
	m, err := w.Conn().RequestWithContext(ctx, "$JS.API.CONSUMER.INFO."+outages.Streams[0]+"."+w.Name, nil)
	if err != nil {
		return 0, err
	}
	var info struct {
		Error      *struct{ Description string }
		NumWaiting int `json:"num_waiting"`
	}
	err = json.Unmarshal(m.Data, &info)
	if err == nil && info.Error != nil {
		err = errors.New(info.Error.Description)
	}
	return info.NumWaiting, err
}
