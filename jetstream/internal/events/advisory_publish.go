// Package advisory publishes the events by which JetStream reports what happens to
// streams, consumers and messages: advisories and metrics. [J-56]
package events

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/core"
)

// Publish publishes an event, if somebody listens. The subject is whole; typ is the
// end of the type; body makes the event around its common part.
func Publish(p *core.Publisher, acc *core.Account, domain, subj, typ string, body func(Advisory) any) error {
	if !acc.HasInterest([]byte(subj)) {
		return nil
	}
	text, err := json.Marshal(body(Advisory{
		Type: "io.nats.jetstream." + typ, ID: nuid.Next(), Time: time.Now().UTC(), Domain: domain,
	}))
	if err != nil {
		return err
	}
	p.PublishAs(acc, []byte(subj), nil, nil, nil, text)
	return nil
}

// ShownAccount returns an account as batch events name it: the global one is not named, as on the
// reference.
func ShownAccount(acc *core.Account) string {
	if acc.Name() == core.GlobalAccount {
		return ""
	}
	return acc.Name()
}

// Publish publishes an election event in the stream's account and in the system account. what is
// LEADER_ELECTED or QUORUM_LOST.
func (ev *ElectionAdvisory) Publish(p *core.Publisher, owner, system *core.Account, domain, what string) (err error) {
	defer p.EndBatch()
	subj, kind := AdvisoryPrefix+"STREAM."+what+"."+ev.Stream, "stream_"
	if ev.Consumer != "" {
		subj, kind = AdvisoryPrefix+"CONSUMER."+what+"."+ev.Stream+"."+ev.Consumer, "consumer_"
	}
	for _, acc := range []*core.Account{owner, system} {
		err = errors.Join(err, Publish(p, acc, domain, subj, "advisory.v1."+kind+strings.ToLower(what), func(e Advisory) any {
			x := *ev
			if x.Advisory = e; acc == system {
				x.Account = owner.Name()
			}
			return &x
		}))
	}
	return err
}
