package simulation

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// requestTimeout is how long a client waits for a response, as in nats.go's JetStream API.
const requestTimeout = 5 * time.Second

// temporaryRefusals are the codes of the errors that faults may cause: docs/reference/clustering.md, and [JC-49].
var temporaryRefusals = []int{10005, 10008, 10118, 10119, 10226}

// response has the fields of all JetStream responses that the clients look at.
type response struct {
	Error struct {
		Code        int `json:"err_code"`
		Description string
	}
	Config struct{ Description string }
	State  struct {
		LastSeq  uint64 `json:"last_seq"`
		Messages uint64
	}
	Cluster struct {
		Leader   string
		Replicas []struct {
			Name    string
			Current bool
		}
	}
	DeliverSubject string `json:"deliver_subject"`
	Paused         bool
	Purged         uint64
	Seq            uint64
	Duplicate      bool
	Message        struct {
		Seq  uint64
		Data []byte
	}

	certainty certainty
	problem   string // why the request has failed, or ""
}

// send sends a request once, and waits for its response.
func (w *world) send(nc *nats.Conn, m *nats.Msg) (r response) {
	if nc == nil || nc.IsClosed() {
		return response{certainty: noEffect, problem: "not connected"}
	}
	reply, err := nc.RequestMsg(m, requestTimeout)
	if err == nil {
		err = json.Unmarshal(reply.Data, &r)
	}
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		return response{certainty: noEffect, problem: err.Error()}
	case err != nil:
		return response{certainty: unknown, problem: err.Error()}
	case slices.Contains(temporaryRefusals, r.Error.Code):
		r.certainty = unknown
	}
	if r.Error.Description != "" {
		r.problem = fmt.Sprint(r.Error.Code, " ", r.Error.Description)
		r.Error.Code = cmp.Or(r.Error.Code, -1)
	}
	return r
}

// object is a JSON object.
type object = map[string]any

// apiRequest returns a request to the JetStream API. The body may be nil.
func apiRequest(subject string, body object) *nats.Msg {
	m := nats.NewMsg("$JS.API." + subject)
	if body != nil {
		m.Data, _ = json.Marshal(body)
	}
	return m
}

// newMessage returns the message that a step publishes.
func newMessage(subject string, s step) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = []byte(s.token + strings.Repeat(" ", s.padding))
	return m
}

// tokenOf returns the token of a message that newMessage has made.
func tokenOf(data []byte) string { return strings.TrimRight(string(data), " ") }
