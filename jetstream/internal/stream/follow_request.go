package stream

// This file finds out who wants a published message to be followed. [D-40] [D-42]

import (
	"time"

	"github.com/midge-nats/midge/core"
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

// listFollowRequests returns the requests to follow the traced message m. It runs on the publisher's goroutine.
func (s *Stream) listFollowRequests(m *core.Msg) (list []followRequest) {
	r := m.Trace
	if r.Only() || protocol.IsMQTTHousekeeping(m.Subject) {
		return nil
	}
	// Neither another account nor an outsider of a tracing domain learns about consumers. [D-11]
	mayLearn := r.Requested() && r.Dest() != "" && r.View() == trace.ViewFull && r.Account() == s.Env.Account.Name()
	if value := protocol.HeaderValue(m.Header(), trace.FollowHeader); mayLearn && len(value) > 0 {
		if d, err := time.ParseDuration(string(value)); err == nil && d > 0 {
			list = append(list, followRequest{dest: events.Destination{Subject: r.Dest()}, duration: min(d, trace.MaxFollowTime)})
		}
	}
	o := m.Observation()
	if o == nil {
		return list
	}
	if w, ok := o.Watch.(followingWatch); ok {
		id, subjects := w.FollowRequest()
		for _, subj := range subjects {
			list = append(list, followRequest{events.Destination{Subject: subj, IsWatch: true}, id, trace.MaxFollowTime})
		}
	}
	return list
}
