package stream

// This file finds out who wants a published message to be followed. [D-40] [D-42]

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// followRequest asks for the events of one message.
type followRequest struct {
	dest     events.Destination
	id       string // see trace.Life.FollowID
	duration time.Duration
}

// followingWatch is implemented by the core.WatchedMsg of a watched message.
type followingWatch interface {
	// FollowRequest returns the id for the message's events, and the subjects in the system account that want them.
	FollowRequest() (id string, subjects []string)
}

// followRequests says who gets the lifecycle events of one message.
type followRequests struct {
	list       []followRequest
	storesDest bool // the message keeps its trace destination; see Env.TraceLifecycle
}

// listFollowRequests returns the requests to follow the traced message m. It runs on the publisher's goroutine.
func (s *Stream) listFollowRequests(m *core.Msg) (all followRequests) {
	r := m.Trace
	t := disclosure.Trace{Recorder: r, Sender: m.Sender(), Account: s.Env.Account.Name(), Domain: s.Env.Domain}
	all.storesDest = s.Env.TraceLifecycle && t.FollowsEverywhere()
	if r.Only() || protocol.IsMQTTHousekeeping(m.Subject) {
		return all
	}
	if value := protocol.HeaderValue(m.Header(), trace.FollowHeader); len(value) > 0 && t.FollowsIn(s.Name) {
		if d, err := time.ParseDuration(string(value)); err == nil && d > 0 {
			all.list = append(all.list, followRequest{dest: events.Destination{Subject: r.Dest()}, duration: min(d, trace.MaxFollowTime)})
		}
	}
	o := m.Observation()
	if o == nil {
		return all
	}
	if w, ok := o.Watch.(followingWatch); ok {
		id, subjects := w.FollowRequest()
		for _, subj := range subjects {
			all.list = append(all.list, followRequest{events.Destination{Subject: subj, IsWatch: true}, id, trace.MaxFollowTime})
		}
	}
	return all
}
