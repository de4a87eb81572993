package jetstream

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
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
		audit := &events.AuditAdvisory{Advisory: ev, Server: r.engine.opts.ServerName, Client: events.DescribeClient(client), Subject: r.subject}
		if i := slices.IndexFunc(r.tokens, reserved.IsStream); i >= 0 {
			// The rest would show the topic filters and client IDs of MQTT sessions.
			audit.Subject = "$JS.API." + strings.Join(r.tokens[:i+1], ".")
			return audit
		}
		audit.Request, audit.Response = string(r.payload), string(response)
		return audit
	})
}

// publishStreamAdvisory publishes an advisory that a stream was created, deleted or modified. subjectToken names the
// event in the subject, such as "CREATED", and action names it in the body, such as "create".
func (r *request) publishStreamAdvisory(name, subjectToken, action string) {
	r.engine.publishAdvisory(r.publisher, r.account.core, events.AdvisoryPrefix+"STREAM."+subjectToken+"."+name,
		"advisory.v1.stream_action", func(ev events.Advisory) any {
			return &events.StreamAdvisory{Advisory: ev, Stream: name, Action: action}
		})
}
