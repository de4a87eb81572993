package jetstream

import (
	"encoding/json"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// forwarded is a call of the API that another server is to answer.
type forwarded struct {
	Account string          `json:"account"`
	Subject string          `json:"subject"`
	Reply   string          `json:"reply,omitempty"`
	Header  []byte          `json:"header,omitempty"`
	Payload []byte          `json:"payload,omitempty"`
	Info    json.RawMessage `json:"info,omitempty"`
	handover
}

// handover is the routing decision that accompanies a forwarded call.
type handover struct {
	// Chosen is set if the receiver must answer; otherwise it decides itself which server does.
	Chosen bool `json:"chosen,omitempty"`
	// Servers are the servers chosen for the new stream.
	Servers []string `json:"servers,omitempty"`
	// Replaces is the ID of a deleted stream of the same name, which the receiver may still have.
	Replaces string `json:"replaces,omitempty"`
	// About names the replicated stream whose leader must answer, "" if the subject names it.
	About string `json:"about,omitempty"`
	// Again is set if the leader may have received the call already.
	Again bool `json:"again,omitempty"`
	// HeldFor is the ID of the stream for whose leader the call has waited, "" if it has not.
	HeldFor string `json:"held_for,omitempty"`
}

// forward hands a call over to another server.
func (r *request) forward(server string, h handover) *api.Error {
	f := &forwarded{r.account.Name(), r.subject, r.reply, r.header, r.payload, r.info, h}
	if err := r.engine.shared.Load().peers.Request(server, callServe, f); err != nil {
		return api.ErrStreamCreate.With(err)
	}
	r.responded = true
	return nil
}

// serveForwarded answers a call that another server has handed over.
func (e *Engine) serveForwarded(p *core.Publisher, f *forwarded) {
	r := &request{
		engine: e, owner: f.Account, subject: f.Subject, tokens: strings.Split(strings.TrimPrefix(f.Subject, api.Prefix), "."),
		reply: f.Reply, header: f.Header, payload: f.Payload, info: f.Info, publish: p, handover: f.handover,
	}
	r.handle()
}

// eachConfig calls f for the configurations of an account's streams, wherever they are, until it
// returns false.
func (t *tenant) eachConfig(f func(c *api.StreamConfig) bool) {
	if sh := t.engine.shared.Load(); sh != nil {
		sh.streams.Each(t.name, func(_ string, l *meta.Listing) bool { return f(l.Settings) })
		return
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, s := range t.streams {
		if !f(s.Config()) {
			return
		}
	}
}

// findConfig returns the configuration of a stream, wherever it is, nil if there is none.
func (t *tenant) findConfig(name string) *api.StreamConfig {
	if s := t.stream(name); s != nil {
		return s.Config()
	}
	if sh := t.engine.shared.Load(); sh != nil {
		if l := sh.streams.Live(t.name, name); l != nil {
			return l.Settings
		}
	}
	return nil
}
