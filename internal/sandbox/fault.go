package sandbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/sandbox/fault"
	"github.com/midge-nats/midge/jetstream/api"
)

// Action is the effect of a fault on a message.
type Action string

// The actions.
const (
	Drop         Action = "drop"          // the message is discarded silently
	Duplicate    Action = "duplicate"     // the message is delivered twice
	Delay        Action = "delay"         // the message is delivered after Fault.Delay
	DropReply    Action = "drop_reply"    // the request is delivered, but its response or acknowledgement is lost
	NoResponders Action = "no_responders" // the message is discarded, and a requester gets "no responders"
	Reject       Action = "reject"        // the message is discarded, and a requester gets the error Fault.ErrCode
	Disconnect   Action = "disconnect"    // the message is discarded, and its publisher is disconnected

	DropDelivery  Action = "drop_delivery"  // the message is lost on its way to one subscriber
	DelayDelivery Action = "delay_delivery" // the message reaches one subscriber after Fault.Delay
)

// hitsDeliveries reports whether a fault with this action selects deliveries to clients, instead of their publishes.
// [B-6]
func (a Action) hitsDeliveries() bool { return a == DropDelivery || a == DelayDelivery }

func (a Action) delays() bool { return a == Delay || a == DelayDelivery }

// Actions returns all actions.
func Actions() []Action {
	return []Action{Drop, Duplicate, Delay, DropReply, NoResponders, Reject, Disconnect, DropDelivery, DelayDelivery}
}

// Limits of a fault.
const (
	maxDelay     = 24 * time.Hour
	maxTextBytes = 1024 // subject, account and client
)

// Fault selects messages that clients publish, and says what happens to them. With the actions DropDelivery and
// DelayDelivery it selects deliveries instead, and Subject, Account and Client are those that the receiver has.
type Fault struct {
	// ID is assigned when the fault is added.
	ID int `json:"id"`
	// Subject may contain wildcards. It is compared with the subject as published, before any mapping.
	Subject string `json:"subject"`
	Action  Action `json:"action"`
	// Account and Client, if set, are the account and the connection name of the publisher.
	Account string `json:"account,omitempty"`
	Client  string `json:"client,omitempty"`
	// Probability is the chance, at most 1, that a matching message is hit. If it is 0, every such message is hit.
	Probability float64 `json:"probability,omitempty"`
	// Count is the number of hits after which the fault has no more effect. If it is 0, there is no limit.
	Count int `json:"count,omitempty"`
	// Delay is for the actions Delay and DelayDelivery, and is measured in real time. In JSON it is a string such as
	// "200ms".
	Delay time.Duration `json:"delay,omitempty"`
	// ErrCode is for the action Reject. It is the err_code of a JetStream error, such as 10077.
	ErrCode int `json:"err_code,omitempty"`
	// Hits is the number of messages that the fault has hit. It is ignored when the fault is added.
	Hits int `json:"hits"`
}

// faultFields is a Fault without its JSON methods.
type faultFields Fault

// faultJSON is the JSON form of a Fault.
type faultJSON struct {
	faultFields
	Probability *float64 `json:"probability,omitempty"`
	Count       *int     `json:"count,omitempty"`
	Delay       string   `json:"delay,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (f Fault) MarshalJSON() ([]byte, error) {
	j := faultJSON{faultFields: faultFields(f)}
	if f.Probability != 0 {
		j.Probability = &f.Probability
	}
	if f.Count != 0 {
		j.Count = &f.Count
	}
	if f.Delay != 0 {
		j.Delay = f.Delay.String()
	}
	return marshalUnescaped(j)
}

// marshalUnescaped is like json.Marshal, but leaves it to the calling encoder whether to escape the wildcard ">".
func marshalUnescaped(v any) ([]byte, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return text.Bytes(), err
}

// UnmarshalJSON implements json.Unmarshaler. It refuses unknown fields. It also refuses an explicit probability or
// count of 0, which reads as "never" but would mean "always".
func (f *Fault) UnmarshalJSON(text []byte) error {
	var j faultJSON
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(&j)
	if err != nil {
		return err
	}
	*f = Fault(j.faultFields)
	if j.Probability != nil {
		f.Probability = *j.Probability
		if f.Probability == 0 {
			return errProbability
		}
	}
	if j.Count != nil {
		f.Count = *j.Count
		if f.Count == 0 {
			return errors.New("count must be at least 1; leave it out for no limit")
		}
	}
	if j.Delay != "" {
		f.Delay, err = time.ParseDuration(j.Delay)
		if err != nil {
			return fmt.Errorf(`delay %.64q is not a duration such as "200ms"`, j.Delay)
		}
	}
	return nil
}

var errProbability = errors.New("probability must be greater than 0 and at most 1; leave it out to hit every message")

// validateMatchFields checks the fields that select messages.
func (f *Fault) validateMatchFields() error {
	switch {
	case max(len(f.Subject), len(f.Account), len(f.Client)) > maxTextBytes:
		return fmt.Errorf("subject, account and client may each have at most %d bytes", maxTextBytes)
	case f.Subject == "":
		return errors.New(`subject is missing; use ">" for all messages`)
	case !subject.Valid(f.Subject):
		return fmt.Errorf("subject %q is not valid", f.Subject)
	case f.Probability < 0 || f.Probability > 1 || math.IsNaN(f.Probability):
		return errProbability
	case f.Count < 0:
		return fmt.Errorf("count must not be negative, but is %d", f.Count)
	}
	return nil
}

// validateAction checks the action and its arguments.
func (f *Fault) validateAction() error {
	switch {
	case !slices.Contains(Actions(), f.Action):
		return fmt.Errorf("action must be one of %v, not %.64q", Actions(), f.Action)
	case f.Action.delays() && (f.Delay <= 0 || f.Delay > maxDelay):
		return fmt.Errorf(`the action %s needs a positive delay of at most %v, such as "200ms"`, f.Action, maxDelay)
	case !f.Action.delays() && f.Delay != 0:
		return fmt.Errorf("delay applies only to the action delay or delay_delivery, not to %s", f.Action)
	case f.Action == Reject && f.ErrCode == 0:
		return errors.New("the action reject needs the err_code of a JetStream error, such as 10077")
	case f.Action == Reject && api.LookupError(f.ErrCode) == nil:
		return fmt.Errorf("err_code %d is not the code of a JetStream error, such as 10077", f.ErrCode)
	case f.Action != Reject && f.ErrCode != 0:
		return fmt.Errorf("err_code applies only to the action reject, not to %s", f.Action)
	}
	return nil
}

// compile translates a valid fault into its effect on a message.
func (f *Fault) compile() fault.Effect {
	effect := fault.Effect{
		Name: describeFault(f.ID, f.Action), ID: f.ID, Action: string(f.Action),
		LoseAck: f.Action == DropReply, Delay: f.Delay, Duplicate: f.Action == Duplicate,
		NoResponders: f.Action == NoResponders, Disconnect: f.Action == Disconnect,
		Drop: slices.Contains([]Action{Drop, NoResponders, Reject, Disconnect, DropDelivery}, f.Action),
	}
	if f.Action == Reject {
		effect.Response = append(injectedError(f.ErrCode).AppendJSON([]byte(`{"error":`)), '}')
	}
	return effect
}

// describeFault returns the text that identifies a fault in traces and in recorded messages.
func describeFault(id int, a Action) string { return fmt.Sprintf("injected fault %d (%s)", id, a) }
