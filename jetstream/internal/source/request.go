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

// originRequest is the pending API request to the origin, if any.
type originRequest struct {
	id  string
	sub *core.Subscription
}

// Begin asks the origin for a consumer that starts after the last message stored here, or resets the
// consumer that the configuration names.
func (src *Source) Begin() {
	if !src.durable {
		src.subscribeTo("")
	}
	src.alive = false
	if src.config.Consumer != nil {
		src.resetConsumer(0)
		return
	}
	if src.deliver == "" {
		src.deliver = src.newDeliver()
	}
	body, err := json.Marshal(&api.ConsumerRequest{Stream: src.config.Name, Config: src.consumerConfig()})
	if err != nil { // a configuration always encodes
		return
	}
	src.exact = false
	src.requestOrigin("CONSUMER.CREATE."+src.config.Name, body)
}

// newDeliver returns a new deliver subject for the consumer.
func (src *Source) newDeliver() string {
	prefix := "$JS.S"
	if src.mirror {
		prefix = "$JS.M"
	}
	if x := src.config.External; x != nil && x.DeliverPrefix != "" {
		prefix = x.DeliverPrefix
	}
	return prefix + "." + nuid.Next()
}

// consumerConfig returns the configuration of the consumer that reads the origin.
func (src *Source) consumerConfig() api.ConsumerConfig {
	c := api.ConsumerConfig{
		DeliverSubject: src.deliver, AckPolicy: api.AckNone, MaxDeliver: 1, DeliverPolicy: api.DeliverAll, ReplayPolicy: api.ReplayInstant,
		FlowControl: true, Heartbeat: originHeartbeat, Direct: true, InactiveThreshold: 10 * time.Second,
		FilterSubject: src.config.FilterSubject,
	}
	if src.plain {
		c.MemoryStorage = true
	} else {
		c.Name, c.Sourcing, c.Metadata = src.consumer, true, src.metadata()
	}
	if len(src.maps) == 1 {
		c.FilterSubject = src.maps[0].source
	} else {
		for _, m := range src.maps {
			c.FilterSubjects = append(c.FilterSubjects, m.source)
		}
	}
	switch cfg := src.config; {
	case src.seq > 0:
		c.DeliverPolicy, c.OptStartSeq = api.DeliverByStartSequence, src.seq+1
	case cfg.OptStartSeq > 0:
		c.DeliverPolicy, c.OptStartSeq = api.DeliverByStartSequence, cfg.OptStartSeq
	case cfg.OptStartTime != nil:
		c.DeliverPolicy, c.OptStartTime = api.DeliverByStartTime, cfg.OptStartTime
	}
	return c
}

// metadata returns the metadata that shows operators of the origin whose consumer this is.
func (src *Source) metadata() map[string]string {
	prefix := "_nats.src."
	if src.mirror {
		prefix = "_nats.mirror."
	}
	m := map[string]string{prefix + "stream": src.env.Stream, prefix + "acc": src.env.Account.Name()}
	if d := src.env.Domain; d != "" {
		m[prefix+"domain"] = d
	}
	return m
}

// resetConsumer restarts a durable consumer at seq or, if seq is 0, after what it knows to be
// stored here.
func (src *Source) resetConsumer(seq uint64) {
	var body []byte
	if src.exact = seq > 0; src.exact {
		body, _ = json.Marshal(&api.ResetRequest{Seq: seq}) // a number always encodes
	}
	src.requestOrigin("CONSUMER.RESET."+src.config.Name+"."+src.consumer, body)
}

// requestOrigin sends a request to the origin's API once all sourced messages are durable: the origin
// treats the requested position as an acknowledgement of all earlier messages.
func (src *Source) requestOrigin(endpoint string, body []byte) {
	src.endRequest()
	src.pending, src.lastConsumerSeq, src.done = src.lag(), 0, store.SeqPair{}
	src.fresh, src.requestedAt, src.activeAt = true, src.env.Clock.Now(), src.env.Clock.Now()
	src.waiting.clear()
	id := nuid.Next()
	reply := "$JSC.R." + id // servers accept no responses below $JS. but their own
	sub, err := src.handleWith(reply, id, true)
	if err != nil {
		src.retryLater()
		return
	}
	src.request = originRequest{id, sub}
	src.env.Clock.Set(&src.retry, src.env.Clock.Now()+int64(src.wait+originSilence))
	src.stream.RequireCommit()
	src.stream.AfterTurn(func(err error) {
		if err != nil || src.request.id != id {
			return
		}
		if src.sendRequest(endpoint, []byte(reply), body) {
			src.mayExist = true // until the response says that it is not
			return
		}
		if src.unheard = src.isResetRequest(endpoint); src.unheard {
			src.env.Clock.Set(&src.retry, src.env.Clock.Now())
			return
		}
		src.env.Clock.Set(&src.retry, src.env.Clock.Now()+int64(originRetry)) // no responders
	})
}

// isResetRequest reports whether a request resets the origin's consumer. Another account may export
// only the request that creates one, which has the same effect.
func (src *Source) isResetRequest(endpoint string) bool {
	return src.config.Consumer == nil && strings.HasPrefix(endpoint, "CONSUMER.RESET.")
}

// sendRequest publishes a request to the origin's API and reports whether it had a receiver.
func (src *Source) sendRequest(endpoint string, reply, body []byte) bool {
	to := apiSubject(src.env.Account, apiPrefix(src.config), endpoint)
	var header []byte
	if !src.plain {
		header = []byte(api.HeaderVersion + "\r\n" + api.StreamIdentityHeader + ": ")
		if !src.mirror { // a mirror may continue with a restored stream: see findMismatch
			header = append(header, src.identity...)
		}
		header = append(header, "\r\n\r\n"...)
	}
	return src.stream.SendFor(core.IntentSourcing, to, reply, header, body)
}

// endRequest stops waiting for a response.
func (src *Source) endRequest() {
	if src.request.sub != nil {
		src.env.Account.Unhandle(src.request.sub)
	}
	src.request = originRequest{}
}

// subscribeTo replaces the subscription for the consumer's messages, or ends it if deliver is "".
func (src *Source) subscribeTo(deliver string) {
	if src.messages != nil && deliver == src.deliver {
		return
	}
	if src.messages != nil {
		src.env.Account.Unhandle(src.messages)
	}
	src.messages, src.feed, src.deliver = nil, "", deliver
	src.waiting.clear()
	if deliver == "" {
		return
	}
	src.feed = nuid.Next()
	sub, err := src.handleWith(deliver, src.feed, false)
	if err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	src.messages = sub
}

// handleWith subscribes to a subject and passes its messages to the stream's goroutine.
func (src *Source) handleWith(subj, id string, response bool) (*core.Subscription, error) {
	return src.env.Account.HandleImporting(subj, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		shown := m.Subject
		if len(m.Deliver) > 0 {
			shown = m.Deliver
		}
		return src.stream.ReceiveFrom(src, id, response, shown, m)
	})
}

// checkAlive is called when the origin has sent nothing for a while.
func (src *Source) checkAlive() {
	now := src.env.Clock.Now()
	if src.unheard {
		src.unheard = false
		src.Begin()
		src.exact = true
		return
	}
	if src.alive && now-src.contact < int64(originSilence) {
		src.env.Clock.Set(&src.retry, src.contact+int64(originSilence))
		return
	}
	if src.config.Consumer != nil && src.err == nil {
		src.err = api.ErrConsumerNotFound // a missing consumer sends no response
	}
	src.Begin()
}

// retryLater schedules another attempt, with a growing delay.
func (src *Source) retryLater() {
	src.endRequest()
	src.alive = false
	src.env.Clock.Set(&src.retry, src.env.Clock.Now()+int64(src.wait))
	src.wait = min(2*src.wait, originTimeout)
}

// noteAlive notes that the origin has sent something.
func (src *Source) noteAlive() {
	src.contact, src.alive, src.wait, src.err = src.env.Clock.Now(), true, originRetry, nil
	src.env.Clock.Set(&src.retry, src.contact+int64(originSilence))
}

// originResponse holds the relevant fields of the response to a consumer create or reset request.
type originResponse struct {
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

// handleResponse handles the origin's response to the pending request.
func (src *Source) handleResponse(header, body []byte) {
	var r originResponse
	if err := json.Unmarshal(body, &r); err != nil {
		return
	}
	src.endRequest()
	identity := string(protocol.HeaderValue(header, api.StreamIdentityHeader))
	if r.Error == nil {
		r.Error = src.findMismatch(identity, &r)
	}
	if r.Error != nil {
		src.handleRefusal(r.Error)
		return
	}
	src.noteAlive()
	src.durable = r.Config.AckPolicy == api.AckFlowControl
	if src.mayExist = src.durable; src.durable && src.env.InMemory {
		src.ScheduleConsumerDeletion()
	}
	if src.fresh { // the first messages may arrive before the response
		src.pending = r.NumPending
	}
	src.missing = r.NumPending - min(src.done.Consumer, r.NumPending)
	from := r.Delivered.Stream
	if src.durable { // its deliveries may never have arrived
		from = r.AckFloor.Stream
	}
	if src.mirror && src.stream.LastSeq() == 0 && from > 0 && from < api.MaxSeq {
		src.beginAt(from)
	}
	src.rememberIdentity(identity)
	if c := src.config.Consumer; c != nil && c.DeliverSubject != "" {
		r.Config.DeliverSubject = c.DeliverSubject
	}
	src.subscribeTo(r.Config.DeliverSubject)
	src.checkForPurges(r.NumPending)
	src.updateDirectGets()
}

// findMismatch returns why sourcing cannot continue with the consumer or stream that answered, nil if it
// can.
func (src *Source) findMismatch(identity string, r *originResponse) *api.Error {
	if src.config.Consumer != nil && r.Config.AckPolicy != api.AckFlowControl {
		if src.mirror {
			return api.ErrMirrorConsumerRequiresAckFC
		}
		return api.ErrSourceConsumerRequiresAckFC
	}
	if src.isOtherStream(identity, r.Origin) {
		return api.ErrConsumerStreamIdentityMismatch.With(identity)
	}
	return nil
}

// isOtherStream reports whether the origin has been recreated under the same name. A mirror can
// continue with one that has reached the same sequence, such as a restored stream.
func (src *Source) isOtherStream(identity string, is *api.OriginInfo) bool {
	behind := is != nil && is.LastSeq < src.seq
	if identity == "" || src.identity == "" {
		return behind && src.sourced > 0 && is.Created.UnixNano() > src.sourced
	}
	return identity != src.identity && (behind || !src.mirror)
}

// handleRefusal handles an error response.
func (src *Source) handleRefusal(err *api.Error) {
	switch {
	case errors.Is(err, api.ErrConsumerInvalidReset) && src.exact:
		src.resetConsumer(0) // the consumer refuses a start sequence, so trust its own position
		src.exact = true
		return
	case errors.Is(err, api.ErrConsumerStreamIdentityMismatch):
		if !src.mirror {
			src.restart()
			return
		}
		err = api.ErrConsumerStreamIdentityMismatch.With("the mirror has messages of another stream of this name")
	case errors.Is(err, api.ErrInvalidJSON), errors.Is(err, api.ErrRequiredAPILevel):
		src.plain = !src.plain // the server is an older one
	}
	src.err = err
	src.retryLater()
}

// restart sources a recreated origin from its beginning.
func (src *Source) restart() {
	src.env.Log.Noticef("JetStream stream '%s > %s' sources a new stream %q from its beginning", src.env.Account.Name(), src.env.Stream, src.config.Name)
	src.stream.RequireCommit()
	src.stream.RemoveState(src.cursor.Name())
	src.identity, src.seq = "", 0
	if err := src.openCursor(); err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	src.Begin()
}

// beginAt starts an empty mirror after a sequence of the origin. [J-92]
func (src *Source) beginAt(from uint64) {
	src.stream.Skip(from)
	src.seq = from
}
