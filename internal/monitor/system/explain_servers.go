package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// explainInbox receives the responses that one explanation waits for, on subjects that end in a number.
type explainInbox struct {
	*inbox.Inbox
	stop      <-chan struct{}
	responses chan numberedResponse
}

type numberedResponse struct {
	number int
	body   []byte
}

// newExplainInbox returns an inbox that holds up to capacity responses. The caller must close it.
func (s *System) newExplainInbox(capacity int) (*explainInbox, error) {
	responses := make(chan numberedResponse, capacity)
	in, err := s.openInbox("EXPLAIN", func(token string, body []byte) bool {
		n, err := strconv.Atoi(token)
		if err != nil {
			return false
		}
		select {
		case responses <- numberedResponse{n, body}:
		default: // more responses than questions
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("subscribe to an inbox: %w", err)
	}
	return &explainInbox{Inbox: in, stop: s.stop, responses: responses}, nil
}

// await returns the next response. It returns false after the timeout, or when the server stops.
func (in *explainInbox) await(timeout time.Duration) (r numberedResponse, ok bool) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case r = <-in.responses:
		return r, true
	case <-timer.C:
	case <-in.stop:
	}
	select {
	case r = <-in.responses: // it was there as well
		return r, true
	default:
		return r, false
	}
}

// errOtherSystem is why a server cannot be asked.
var errOtherSystem = errors.New("it does not share this server's system account, or is not midge")

// otherServers implements explain.Servers through the system account.
type otherServers struct {
	system   *System
	deadline time.Time                   // at most explain.MaxWait after the first question
	inbox    *explainInbox               // nil until the first question
	outages  []explain.Outage            // of the servers that have answered
	denials  []explain.MissingSubscriber // the subscribers that those have refused or lost
}

// Ask implements explain.Servers.
func (o *otherServers) Ask(id int, serverID string, a explain.Arrival) error {
	s, subject := o.system, []byte("$SYS.REQ.SERVER."+serverID+".EXPLAIN")
	if !s.account.HasSubscription(subject, "") {
		return errOtherSystem
	}
	body, err := json.Marshal(visitRequest{Arrival: &a, MaxBytes: s.maxExplanationBytes()})
	if err != nil {
		return fmt.Errorf("encode the question: %w", err)
	}
	if o.inbox == nil {
		o.inbox, err = s.newExplainInbox(2 * explain.MaxQuestions)
		if err != nil {
			return err
		}
		if o.deadline.IsZero() || time.Until(o.deadline) > explain.MaxWait {
			o.deadline = time.Now().Add(explain.MaxWait)
		}
	}
	reply := o.inbox.Subject(strconv.Itoa(id))
	s.jobs.Push(func(p *core.Publisher) {
		p.PublishInternalWithIntent(core.IntentServer, s.account, subject, reply, nil, body)
	})
	return nil
}

// Await implements explain.Servers.
func (o *otherServers) Await(timeout time.Duration) (a explain.Reply, ok bool) {
	r, ok := o.inbox.await(min(timeout, time.Until(o.deadline)))
	if !ok {
		return a, false
	}
	var response struct {
		Data *explain.Visit `json:"data"`
	}
	if err := json.Unmarshal(r.body, &response); err != nil || response.Data == nil {
		return explain.Reply{ID: r.number, Visit: &explain.Visit{Error: "its answer is malformed"}}, true
	}
	o.outages = append(o.outages, response.Data.Outages...)
	if d := response.Data.Denial; d != nil && !slices.Contains(o.denials, *d) {
		o.denials = append(o.denials, *d)
	}
	return explain.Reply{ID: r.number, Visit: response.Data}, true
}

// listOutages returns the outages of this server and of those that have answered.
func (o *otherServers) listOutages(accounts []string) []explain.Outage {
	return append(o.system.server.ListOutages(accounts), o.outages...)
}

func (o *otherServers) close() {
	if o.inbox != nil {
		o.inbox.Close()
	}
}
