package mqtt

// This file converts the retained messages that a nats-server has stored. The other MQTT state of nats-server needs no
// conversion.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// legacyRetainedSubject is the one subject on which nats-server 2.9 stores all retained messages.
const legacyRetainedSubject = "$MQTT.rmsgs"

// legacyRetained is a retained message as older versions of nats-server store it: as JSON, without headers.
type legacyRetained struct {
	Subject string `json:"subject"`
	Payload []byte `json:"msg"`
	Flags   byte   `json:"flags"`
}

// upgradeRetainedStream allows direct gets on the existing stream of retained messages, and converts the layout of
// nats-server 2.9. Each step can be repeated, and the limit of one message per subject is set last, so an interrupted
// conversion continues at the next call.
func (a *account) upgradeRetainedStream(current json.RawMessage) error {
	var config object
	d := json.NewDecoder(bytes.NewReader(current))
	d.UseNumber() // keeps large limits exact
	if err := d.Decode(&config); err != nil {
		return err
	}
	update := func(key string, value any) (err error) {
		if fmt.Sprint(config[key]) != fmt.Sprint(value) {
			config[key] = value
			_, err = a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.UPDATE."+a.retained.name, config)
		}
		return err
	}
	if config["max_msgs_per_subject"] == json.Number("-1") {
		if err := update("subjects", []string{a.retained.prefix + ">"}); err != nil {
			return err
		}
		if err := a.convertLegacyRetained(); err != nil {
			return err
		}
		if err := update("max_msgs_per_subject", 1); err != nil {
			return err
		}
	}
	return update("allow_direct", true)
}

// convertLegacyRetained stores the last legacy message of each subject in the present format, and then removes the
// legacy messages. Its requests bypass the stream's backlog, which is waiting for the conversion.
func (a *account) convertLegacyRetained() error {
	last, skipped := make(map[string]legacyRetained), 0
	for seq := uint64(1); ; {
		r, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.MSG.GET."+a.retained.name, object{"seq": seq, "next_by_subj": legacyRetainedSubject})
		if err := ignoreCodes(err, codeNoMessage); err != nil {
			return err
		}
		if r.Message == nil {
			break
		}
		var old legacyRetained
		if json.Unmarshal(r.Message.Payload, &old) == nil && subject.ValidLiteral(old.Subject) {
			last[old.Subject] = old
		} else {
			skipped++
		}
		seq = r.Message.Seq + 1
	}
	if skipped > 0 {
		a.warnf("skipped %d retained messages that cannot be read", skipped)
	}
	for _, old := range last {
		if len(old.Payload) == 0 {
			continue
		}
		r := a.newRetainRequest(&message{subject: []byte(old.Subject), payload: old.Payload, qos: min(old.Flags>>1&3, 2)}, expectedSeqHeader+":0\r\n")
		r.stream = nil
		if _, err := a.roundTripWithRetry(*r); ignoreCodes(err, codeWrongLastSequence) != nil {
			return err
		}
	}
	_, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.PURGE."+a.retained.name, object{"filter": legacyRetainedSubject})
	return err
}

// removeLegacyConsumers removes the consumers that nats-servers have created on the stream of retained messages.
func (a *account) removeLegacyConsumers() error {
	r, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "CONSUMER.NAMES."+a.retained.name, nil)
	var names []string
	if err == nil {
		err = json.Unmarshal(r.Consumers, &names)
	}
	for _, name := range names {
		if err == nil && strings.HasPrefix(name, a.retained.name+"_") {
			err = a.retained.deleteConsumer(name)
		}
	}
	return ignoreCodes(err, codeStreamNotFound)
}
