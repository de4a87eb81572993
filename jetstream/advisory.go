package jetstream

import (
	"encoding/json"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/advisory"
)

// advise publishes an event, if somebody listens; see advisory.Publish.
func (e *Engine) advise(p *core.Publisher, acc *core.Account, subj, typ string, body func(advisory.Event) any) {
	if err := advisory.Publish(p, acc, e.opts.Domain, subj, typ, body); err != nil {
		e.log.Errorf("JetStream event %s: %v", subj, err)
	}
}

// audit publishes the call in the caller's account.
func (r *request) audit(response []byte) {
	r.engine.advise(r.publish, r.account, advisory.Prefix+"API", "advisory.v1.api_audit", func(ev advisory.Event) any {
		client := r.info
		if len(client) == 0 {
			client = json.RawMessage(`{}`)
		}
		return &advisory.AuditEvent{Event: ev, Server: r.engine.opts.ServerName, Client: client, Subject: r.subject, Request: string(r.payload), Response: string(response)}
	})
}

// adviseStream publishes that a stream was created, deleted or modified.
func (r *request) adviseStream(name, past, action string) {
	r.engine.advise(r.publish, r.tenant.account, advisory.Prefix+"STREAM."+past+"."+name, "advisory.v1.stream_action", func(ev advisory.Event) any {
		return &advisory.StreamEvent{Event: ev, Stream: name, Action: action}
	})
}
