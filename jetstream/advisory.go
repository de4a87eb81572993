package jetstream

import (
	"encoding/json"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/internal/events"
)

// publishAdvisory publishes an advisory on subj in the account ca, if the subject has a subscriber. It logs any error.
func (e *Engine) publishAdvisory(p *core.Publisher, ca *core.Account, subj, typ string, body func(events.Advisory) any) {
	if err := events.Publish(p, ca, e.opts.Domain, subj, typ, body); err != nil {
		e.log.Errorf("JetStream event %s: %v", subj, err)
	}
}

// publishAuditAdvisory publishes the API audit advisory for the request, in the client's account.
func (r *request) publishAuditAdvisory(response []byte) {
	r.engine.publishAdvisory(r.publisher, r.clientAccount, events.AdvisoryPrefix+"API", "advisory.v1.api_audit", func(ev events.Advisory) any {
		client := r.clientInfo
		if len(client) == 0 {
			client = json.RawMessage(`{}`)
		}
		return &events.AuditAdvisory{Advisory: ev, Server: r.engine.opts.ServerName, Client: events.DescribeClient(client), Subject: r.subject, Request: string(r.payload), Response: string(response)}
	})
}

// publishStreamAdvisory publishes an advisory that a stream was created, deleted or modified. subjectToken names the
// event in the subject, such as "CREATED", and action names it in the body, such as "create".
func (r *request) publishStreamAdvisory(name, subjectToken, action string) {
	r.engine.publishAdvisory(r.publisher, r.account.core, events.AdvisoryPrefix+"STREAM."+subjectToken+"."+name, "advisory.v1.stream_action", func(ev events.Advisory) any {
		return &events.StreamAdvisory{Advisory: ev, Stream: name, Action: action}
	})
}
