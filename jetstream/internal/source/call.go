package source

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// originCall is the API call to the origin that awaits its answer, if any.
type originCall struct {
	id  string
	sub *core.Subscription
}

// Begin asks the origin for a consumer that starts where the copy ends, or resets the consumer that
// the configuration names.
func (o *Origin) Begin() {
	if !o.durable {
		o.subscribeTo("")
	}
	o.alive = false
	if o.source.Consumer != nil {
		o.resetConsumer(0)
		return
	}
	if o.deliver == "" {
		o.deliver = o.newDeliver()
	}
	body, err := json.Marshal(&api.ConsumerRequest{Stream: o.source.Name, Config: o.consumerConfig()})
	if err != nil { // a configuration always has a JSON form
		return
	}
	o.exact = false
	o.callOrigin("CONSUMER.CREATE."+o.source.Name, body)
}

// newDeliver returns a new deliver subject for the consumer.
func (o *Origin) newDeliver() string {
	prefix := "$JS.S"
	if o.mirror {
		prefix = "$JS.M"
	}
	if x := o.source.External; x != nil && x.DeliverPrefix != "" {
		prefix = x.DeliverPrefix
	}
	return prefix + "." + nuid.Next()
}

// consumerConfig returns the configuration of the consumer that reads the origin.
func (o *Origin) consumerConfig() api.ConsumerConfig {
	c := api.ConsumerConfig{
		DeliverSubject: o.deliver, AckPolicy: api.AckNone, MaxDeliver: 1, DeliverPolicy: api.DeliverAll, ReplayPolicy: api.ReplayInstant,
		FlowControl: true, Heartbeat: originBeat, Direct: true, InactiveThreshold: 10 * time.Second,
		FilterSubject: o.source.FilterSubject,
	}
	if o.plain {
		c.MemoryStorage = true
	} else {
		c.Name, c.Sourcing, c.Metadata = o.consumer, true, o.metadata()
	}
	if len(o.maps) == 1 {
		c.FilterSubject = o.maps[0].source
	} else {
		for _, m := range o.maps {
			c.FilterSubjects = append(c.FilterSubjects, m.source)
		}
	}
	switch src := o.source; {
	case o.seq > 0:
		c.DeliverPolicy, c.OptStartSeq = api.DeliverByStartSequence, o.seq+1
	case src.OptStartSeq > 0:
		c.DeliverPolicy, c.OptStartSeq = api.DeliverByStartSequence, src.OptStartSeq
	case src.OptStartTime != nil:
		c.DeliverPolicy, c.OptStartTime = api.DeliverByStartTime, src.OptStartTime
	}
	return c
}

// metadata returns the metadata that shows operators of the origin whose consumer this is.
func (o *Origin) metadata() map[string]string {
	prefix := "_nats.src."
	if o.mirror {
		prefix = "_nats.mirror."
	}
	m := map[string]string{prefix + "stream": o.env.Stream, prefix + "acc": o.env.Account.Name()}
	if d := o.env.Domain; d != "" {
		m[prefix+"domain"] = d
	}
	return m
}

// resetConsumer restarts a durable consumer at seq or, if seq is 0, after what it knows to be
// stored here.
func (o *Origin) resetConsumer(seq uint64) {
	var body []byte
	if o.exact = seq > 0; o.exact {
		body, _ = json.Marshal(&api.ResetRequest{Seq: seq}) // a number has a JSON form
	}
	o.callOrigin("CONSUMER.RESET."+o.source.Name+"."+o.consumer, body)
}

// callOrigin calls the origin's API once everything copied is durable: the origin treats the
// requested position as an acknowledgement of all earlier messages.
func (o *Origin) callOrigin(call string, body []byte) {
	o.endCall()
	o.pending, o.lastConsumerSeq, o.done = o.lag(), 0, store.SeqPair{}
	o.fresh, o.askedAt, o.activeAt = true, o.env.Clock.Now(), o.env.Clock.Now()
	o.waiting.clear()
	id := nuid.Next()
	reply := "$JSC.R." + id // servers take no answers below $JS. but their own
	sub, err := o.handleWith(reply, id, true)
	if err != nil {
		o.retryLater()
		return
	}
	o.call = originCall{id, sub}
	o.env.Clock.Set(&o.again, o.env.Clock.Now()+int64(o.wait+originSilence))
	o.stream.RequireCommit()
	o.stream.AfterTurn(func(err error) {
		if err != nil || o.call.id != id {
			return
		}
		if o.sendCall(call, []byte(reply), body) {
			o.mayExist = true // until the answer says that it is not
			return
		}
		if o.unheard = o.isResetCall(call); o.unheard {
			o.env.Clock.Set(&o.again, o.env.Clock.Now())
			return
		}
		o.env.Clock.Set(&o.again, o.env.Clock.Now()+int64(originRetry)) // nobody is there
	})
}

// isResetCall reports whether a call resets the origin's consumer. Another account may export only
// the call that creates one, which has the same effect.
func (o *Origin) isResetCall(call string) bool {
	return o.source.Consumer == nil && strings.HasPrefix(call, "CONSUMER.RESET.")
}

// sendCall publishes a call of the origin's API and reports whether anybody receives it.
func (o *Origin) sendCall(call string, reply, body []byte) bool {
	to := apiSubject(o.env.Account, apiPrefix(o.source), call)
	var header []byte
	if !o.plain {
		header = []byte(api.HeaderVersion + "\r\n" + api.StreamIdentityHeader + ": ")
		if !o.mirror { // a mirror may continue with a restored stream: see findMismatch
			header = append(header, o.identity...)
		}
		header = append(header, "\r\n\r\n"...)
	}
	return o.stream.SendFor(core.IntentSourcing, to, reply, header, body)
}

// endCall stops waiting for an answer.
func (o *Origin) endCall() {
	if o.call.sub != nil {
		o.env.Account.Unhandle(o.call.sub)
	}
	o.call = originCall{}
}

// subscribeTo replaces the subscription for the consumer's messages, or ends it if deliver is "".
func (o *Origin) subscribeTo(deliver string) {
	if o.messages != nil && deliver == o.deliver {
		return
	}
	if o.messages != nil {
		o.env.Account.Unhandle(o.messages)
	}
	o.messages, o.feed, o.deliver = nil, "", deliver
	o.waiting.clear()
	if deliver == "" {
		return
	}
	o.feed = nuid.Next()
	sub, err := o.handleWith(deliver, o.feed, false)
	if err != nil {
		o.env.Log.Errorf("JetStream stream '%s > %s': %v", o.env.Account.Name(), o.env.Stream, err)
		return
	}
	o.messages = sub
}

// handleWith subscribes to a subject and passes its messages to the stream's goroutine.
func (o *Origin) handleWith(subj, id string, answer bool) (*core.Subscription, error) {
	return o.env.Account.HandleImporting(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		shown := m.Subject
		if len(m.Deliver) > 0 {
			shown = m.Deliver
		}
		return o.stream.ReceiveFrom(o, id, answer, shown, m)
	})
}

// checkAlive is called when the origin has sent nothing for a while.
func (o *Origin) checkAlive() {
	now := o.env.Clock.Now()
	if o.unheard {
		o.unheard = false
		o.Begin()
		o.exact = true
		return
	}
	if o.alive && now-o.contact < int64(originSilence) {
		o.env.Clock.Set(&o.again, o.contact+int64(originSilence))
		return
	}
	if o.source.Consumer != nil && o.err == nil {
		o.err = api.ErrConsumerNotFound // nobody answers for one that is not there
	}
	o.Begin()
}

// retryLater schedules another attempt, with a growing delay.
func (o *Origin) retryLater() {
	o.endCall()
	o.alive = false
	o.env.Clock.Set(&o.again, o.env.Clock.Now()+int64(o.wait))
	o.wait = min(2*o.wait, originPatient)
}

// noteAlive notes that the origin has sent something.
func (o *Origin) noteAlive() {
	o.contact, o.alive, o.wait, o.err = o.env.Clock.Now(), true, originRetry, nil
	o.env.Clock.Set(&o.again, o.contact+int64(originSilence))
}

// originAnswer is what is read of the answer to either call.
type originAnswer struct {
	Error      *api.Error       `json:"error"`
	Delivered  api.SequenceInfo `json:"delivered"`
	AckFloor   api.SequenceInfo `json:"ack_floor"`
	NumPending uint64           `json:"num_pending"`
	Config     struct {
		AckPolicy      api.AckPolicy `json:"ack_policy"`
		DeliverSubject string        `json:"deliver_subject"`
	} `json:"config"`
	Origin *api.OriginInfo `json:"origin"`
}

// handleAnswer handles the origin's answer to the call.
func (o *Origin) handleAnswer(header, body []byte) {
	var r originAnswer
	if err := json.Unmarshal(body, &r); err != nil {
		return
	}
	o.endCall()
	identity := string(protocol.HeaderValue(header, api.StreamIdentityHeader))
	if r.Error == nil {
		r.Error = o.findMismatch(identity, &r)
	}
	if r.Error != nil {
		o.handleRefusal(r.Error)
		return
	}
	o.noteAlive()
	o.durable = r.Config.AckPolicy == api.AckFlowControl
	if o.mayExist = o.durable; o.durable && o.env.InMemory {
		o.Remember()
	}
	if o.fresh { // the first messages may be faster than the answer
		o.pending = r.NumPending
	}
	o.missing = r.NumPending - min(o.done.Consumer, r.NumPending)
	from := r.Delivered.Stream
	if o.durable { // what it has sent may never have come
		from = r.AckFloor.Stream
	}
	if o.mirror && o.stream.LastSeq() == 0 && from > 0 && from < api.MaxSeq {
		o.beginAt(from)
	}
	o.rememberIdentity(identity)
	if c := o.source.Consumer; c != nil && c.DeliverSubject != "" {
		r.Config.DeliverSubject = c.DeliverSubject
	}
	o.subscribeTo(r.Config.DeliverSubject)
	o.lookForPurged(r.NumPending)
	o.updateDirectGets()
}

// findMismatch returns why copying cannot continue with the consumer or stream that answered, nil if it
// can.
func (o *Origin) findMismatch(identity string, r *originAnswer) *api.Error {
	if o.source.Consumer != nil && r.Config.AckPolicy != api.AckFlowControl {
		if o.mirror {
			return api.ErrMirrorConsumerRequiresAckFC
		}
		return api.ErrSourceConsumerRequiresAckFC
	}
	if o.isOtherStream(identity, r.Origin) {
		return api.ErrConsumerStreamIdentityMismatch.With(identity)
	}
	return nil
}

// isOtherStream reports whether the origin has been recreated under the same name. A mirror can
// continue with one that has reached the same sequence, such as a restored stream.
func (o *Origin) isOtherStream(identity string, is *api.OriginInfo) bool {
	behind := is != nil && is.LastSeq < o.seq
	if identity == "" || o.identity == "" {
		return behind && o.copied > 0 && is.Created.UnixNano() > o.copied
	}
	return identity != o.identity && (behind || !o.mirror)
}

// handleRefusal handles an error answer.
func (o *Origin) handleRefusal(err *api.Error) {
	switch {
	case errors.Is(err, api.ErrConsumerInvalidReset) && o.exact:
		o.resetConsumer(0) // the consumer refuses a start sequence, so trust its own position
		o.exact = true
		return
	case errors.Is(err, api.ErrConsumerStreamIdentityMismatch):
		if !o.mirror {
			o.beginAnew()
			return
		}
		err = api.ErrConsumerStreamIdentityMismatch.With("the mirror has messages of another stream of this name")
	case errors.Is(err, api.ErrInvalidJSON), errors.Is(err, api.ErrRequiredAPILevel):
		o.plain = !o.plain // the server is an older one
	}
	o.err = err
	o.retryLater()
}

// beginAnew makes a source copy the new stream from its beginning.
func (o *Origin) beginAnew() {
	o.env.Log.Noticef("JetStream stream '%s > %s' copies a new stream %q from its beginning", o.env.Account.Name(), o.env.Stream, o.source.Name)
	o.stream.RequireCommit()
	o.stream.RemoveState(o.cursor.Name())
	o.identity, o.seq = "", 0
	if err := o.openCursor(); err != nil {
		o.env.Log.Errorf("JetStream stream '%s > %s': %v", o.env.Account.Name(), o.env.Stream, err)
		return
	}
	o.Begin()
}

// beginAt starts an empty mirror after a sequence of the origin. [J-92]
func (o *Origin) beginAt(from uint64) {
	o.stream.Skip(from)
	o.seq = from
}
