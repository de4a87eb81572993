package events

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// Publish publishes an advisory or metric if subj has interest. typ is the event's type without the prefix
// "io.nats.jetstream.". Publish calls buildEvent to build the event from the common fields.
func Publish(p *core.Publisher, acc *core.Account, domain, subj, typ string, buildEvent func(Advisory) any) error {
	if !acc.HasInterest([]byte(subj)) {
		return nil
	}
	// The name of an MQTT session's consumer identifies the client. Only servers learn of it, and only of its deletion.
	intent := core.IntentConfigured
	if tokens := strings.Split(subj, "."); len(tokens) > 6 && tokens[3] == "CONSUMER" && reserved.IsStream(tokens[5]) && !acc.IsSystem() {
		if tokens[4] != "DELETED" {
			return nil
		}
		intent = core.IntentState
	}
	text, err := json.Marshal(buildEvent(Advisory{
		Type: "io.nats.jetstream." + typ, ID: nuid.Next(), Time: time.Now().UTC(), Domain: domain,
	}))
	if err != nil {
		return err
	}
	p.PublishWithIntent(intent, acc, []byte(subj), nil, nil, text)
	return nil
}

// Publish publishes an election advisory in the stream's account and in the system account. eventName is LEADER_ELECTED
// or QUORUM_LOST.
func (ev *ElectionAdvisory) Publish(p *core.Publisher, owner, system *core.Account, domain, eventName string) (err error) {
	defer p.EndBatch()
	subj, kind := AdvisoryPrefix+"STREAM."+eventName+"."+ev.Stream, "stream_"
	if ev.Consumer != "" {
		subj, kind = AdvisoryPrefix+"CONSUMER."+eventName+"."+ev.Stream+"."+ev.Consumer, "consumer_"
	}
	for _, acc := range []*core.Account{owner, system} {
		err = errors.Join(err, Publish(p, acc, domain, subj, "advisory.v1."+kind+strings.ToLower(eventName), func(e Advisory) any {
			x := *ev
			x.Advisory = e
			if acc == system {
				x.Account = owner.Name()
			}
			return &x
		}))
	}
	return err
}
