package source

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/inflow"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// originRequest is the pending API request to the origin, if any.
type originRequest struct {
	id  string
	sub *core.Subscription
}

// RequestConsumer requests a consumer on the origin that starts after the last message that the local stream has
// stored. If the configuration names an existing consumer, that consumer is reset instead.
func (src *Source) RequestConsumer() {
	if !src.durable {
		src.subscribeToDeliveries("")
	}
	src.originAlive = false
	src.serveDirectGetsIfCopied()
	if src.config.Consumer != nil {
		src.resetConsumer(0)
		return
	}
	if src.deliverSubject == "" {
		src.deliverSubject = src.newDeliverSubject()
	}
	body, err := json.Marshal(&api.ConsumerRequest{Stream: src.config.Name, Config: src.consumerConfig()})
	if err != nil { // cannot happen: a configuration always encodes
		return
	}
	src.acceptFirstGap = false
	src.sendConsumerRequest("CONSUMER.CREATE."+src.config.Name, body)
}

// newDeliverSubject returns a new deliver subject for the consumer.
func (src *Source) newDeliverSubject() string {
	prefix := "$JS.S"
	if src.isMirror {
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
		DeliverSubject: src.deliverSubject, AckPolicy: api.AckNone, MaxDeliver: 1, DeliverPolicy: api.DeliverAll, ReplayPolicy: api.ReplayInstant,
		FlowControl: true, Heartbeat: originHeartbeat, Direct: true, InactiveThreshold: 10 * time.Second,
		FilterSubject: src.config.FilterSubject,
	}
	if src.legacyOrigin {
		c.MemoryStorage = true
	} else {
		c.Name = src.consumerName
		c.Sourcing = true
		c.Metadata = src.metadata()
	}
	if len(src.transforms) == 1 {
		c.FilterSubject = src.transforms[0].source
	} else {
		for _, m := range src.transforms {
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

// metadata returns the consumer metadata that names the local stream, account and domain, so that operators of the
// origin can see who owns the consumer.
func (src *Source) metadata() map[string]string {
	prefix := "_nats.src."
	if src.isMirror {
		prefix = "_nats.mirror."
	}
	m := map[string]string{prefix + "stream": src.env.Stream, prefix + "acc": src.env.Account.Name()}
	if d := src.env.Domain; d != "" {
		m[prefix+"domain"] = d
	}
	return m
}

// resetConsumer requests that the durable consumer restart at the origin sequence seq. If seq is 0, the consumer
// restarts after the last message that was acknowledged to it.
func (src *Source) resetConsumer(seq uint64) {
	var body []byte
	src.acceptFirstGap = seq > 0
	if src.acceptFirstGap {
		body, _ = json.Marshal(&api.ResetRequest{Seq: seq}) // cannot fail: a number always encodes
	}
	src.sendConsumerRequest("CONSUMER.RESET."+src.config.Name+"."+src.consumerName, body)
}

// sendConsumerRequest sends a create or reset request to the origin's API. The origin treats the requested position as
// an acknowledgement of all earlier messages. So the request is sent only after the local stream has committed those
// messages.
func (src *Source) sendConsumerRequest(endpoint string, body []byte) {
	src.stopAwaitingResponse()
	src.numPending = src.lag()
	src.lastConsumerSeq = 0
	src.lastStored = store.SeqPair{}
	src.awaitingFirstMessage = true
	src.requestedAt = src.env.Clock.Real.Now()
	src.activeAt = src.env.Clock.Real.Now()
	src.waiting.clear()
	id := nuid.Next()
	// The reply subject does not start with "$JS.", because servers accept only their own responses on such subjects.
	reply := "$JSC.R." + id
	sub, err := src.subscribeAndForward(reply, id, true)
	if err != nil {
		src.scheduleConsumerRetry()
		return
	}
	src.request = originRequest{id, sub}
	src.env.Clock.Real.SetTimer(&src.retryTimer, src.env.Clock.Real.Now()+int64(src.retryDelay+originRequestTimeout))
	src.stream.RequireCommit()
	src.stream.AfterTurn(func(err error) {
		if err != nil || src.request.id != id {
			return
		}
		if src.sendRequest(endpoint, []byte(reply), body) {
			// Assume that the request creates a durable consumer, until the response shows otherwise.
			src.durableMayExist = true
			if src.reach == diagnosis.ReachNoResponders {
				src.reach = diagnosis.ReachUnknown
			}
			return
		}
		src.resetHadNoResponders = src.isResetOfAutoCreatedConsumer(endpoint)
		if src.resetHadNoResponders {
			src.env.Clock.Real.SetTimer(&src.retryTimer, src.env.Clock.Real.Now())
			return
		}
		// The request had no responders, so retry soon.
		src.reach = diagnosis.ReachNoResponders
		src.env.Clock.Real.SetTimer(&src.retryTimer, src.env.Clock.Real.Now()+int64(minRetryDelay))
	})
}

// isResetOfAutoCreatedConsumer reports whether a request to the API endpoint resets a consumer that this Source
// created. Such a request may have no responders, because the origin's account may export only the create endpoint. The
// Source then resets the consumer with a create request instead.
func (src *Source) isResetOfAutoCreatedConsumer(endpoint string) bool {
	return src.config.Consumer == nil && strings.HasPrefix(endpoint, "CONSUMER.RESET.")
}

// sendRequest publishes a request to the origin's API and reports whether any subscriber received it.
func (src *Source) sendRequest(endpoint string, reply, body []byte) bool {
	to := apiSubject(src.env.Account, apiPrefix(src.config), endpoint)
	header := []byte(api.HeaderVersion + "\r\n" + api.ExtensionsHeader + ": true\r\n") // for originResponse.Origin
	if !src.legacyOrigin {
		header = append(header, api.StreamIdentityHeader+": "...)
		// A mirror does not state which stream identity it expects. It may continue with an origin that was restored
		// from a backup, and such an origin has a new identity. See checkOriginResponse.
		if !src.isMirror {
			header = append(header, src.identity...)
		}
		header = append(header, "\r\n"...)
	}
	if !src.anyNamesake(src.hasSameFilters) {
		header = append(header, api.SoleReaderHeader+": true\r\n"...)
	}
	header = append(header, "\r\n"...)
	return src.stream.SendWithIntent(core.IntentSourcing, to, reply, header, body)
}

// stopAwaitingResponse stops waiting for the response to the pending request, if there is one.
func (src *Source) stopAwaitingResponse() {
	if src.request.sub != nil {
		src.env.Account.RemoveHandler(src.request.sub)
	}
	src.request = originRequest{}
}

// subscribeToDeliveries subscribes to subj, the consumer's deliver subject, replacing any subscription to a different
// subject. If subj is empty, it only unsubscribes.
func (src *Source) subscribeToDeliveries(subj string) {
	if src.deliverSub != nil && subj == src.deliverSubject {
		return
	}
	if src.deliverSub != nil {
		src.env.Account.RemoveHandler(src.deliverSub)
	}
	src.deliverSub = nil
	src.deliverSubID = ""
	src.deliverSubject = subj
	src.waiting.clear()
	if subj == "" {
		return
	}
	src.deliverSubID = nuid.Next()
	sub, err := src.subscribeAndForward(subj, src.deliverSubID, false)
	if err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	src.deliverSub = sub
}

// subscribeAndForward subscribes to subj and passes each message to the stream's goroutine, tagged with id. Set
// isResponse if subj is the reply subject of an API request.
func (src *Source) subscribeAndForward(subj, id string, isResponse bool) (*core.Subscription, error) {
	return src.env.Account.AddHandlerWithImports(subj, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		// An API response may be published by the request's proxy on this server. It is all that shows the link before
		// the first message.
		link := p.SourceConn()
		if link != nil && !link.Kind().IsLink() {
			link = nil
		}
		src.link.RecordArrival(link)
		shown := m.Subject
		if len(m.DeliverSubject) > 0 {
			shown = m.DeliverSubject
		}
		return src.stream.EnqueueFromOrigin(src, id, isResponse, shown, m)
	})
}

// checkOriginAlive runs when the retry timer fires. It requests the consumer again if the last request failed or if the
// origin has been silent for too long.
func (src *Source) checkOriginAlive() {
	now := src.env.Clock.Real.Now()
	if src.resetHadNoResponders {
		src.resetHadNoResponders = false
		src.RequestConsumer()
		src.acceptFirstGap = true
		return
	}
	if src.originAlive && now < src.silenceDeadline() {
		src.env.Clock.Real.SetTimer(&src.retryTimer, src.silenceDeadline())
		return
	}
	if awaitsOrigin := src.originAlive || src.request.sub != nil; awaitsOrigin && src.link.PollBusy() {
		src.env.Clock.Real.SetTimer(&src.retryTimer, now+int64(inflow.PollInterval))
		return
	}
	if src.request.sub != nil && src.reach == diagnosis.ReachUnknown {
		src.reach = diagnosis.ReachUnanswered
	}
	if src.config.Consumer != nil && src.err == nil {
		// nats-server does not respond to a reset of a consumer that does not exist, so report the silence as "not
		// found".
		src.err = api.ErrConsumerNotFound
	}
	src.RequestConsumer()
}

// scheduleConsumerRetry schedules another consumer request, with exponential backoff.
func (src *Source) scheduleConsumerRetry() {
	src.stopAwaitingResponse()
	src.originAlive = false
	src.env.Clock.Real.SetTimer(&src.retryTimer, src.env.Clock.Real.Now()+int64(src.retryDelay))
	src.retryDelay = min(2*src.retryDelay, maxRetryDelay)
}

// markOriginAlive records that a message has arrived from the origin. It clears the error and the backoff, and restarts
// the timer that detects silence.
func (src *Source) markOriginAlive() {
	src.lastContact = src.env.Clock.Real.Now()
	src.originAlive = true
	src.retryDelay = minRetryDelay
	src.err = nil
	src.reach = diagnosis.ReachUnknown
	src.link.EndSilence()
	src.env.Clock.Real.SetTimer(&src.retryTimer, src.silenceDeadline())
}

// silenceDeadline returns when a consumer that sends nothing more is presumed lost, in Unix nanoseconds.
func (src *Source) silenceDeadline() int64 {
	return src.lastContact + maxMissedHeartbeats*int64(src.heartbeat)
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
		Heartbeat      time.Duration `json:"idle_heartbeat"`
	} `json:"config"`
	Origin *api.OriginInfo `json:"origin"`
}

// handleResponse handles the origin's response to the pending request.
func (src *Source) handleResponse(header, body []byte) {
	var r originResponse
	if err := json.Unmarshal(body, &r); err != nil {
		return
	}
	src.stopAwaitingResponse()
	src.reach = diagnosis.ReachUnknown
	identity := string(protocol.HeaderValue(header, api.StreamIdentityHeader))
	if r.Error == nil {
		r.Error = src.checkOriginResponse(identity, &r)
	}
	if r.Error != nil {
		src.handleErrorResponse(r.Error)
		return
	}
	src.heartbeat = min(max(r.Config.Heartbeat, originHeartbeat), api.MaxAckHeartbeat)
	src.markOriginAlive()
	src.origin = r.Origin
	src.durable = r.Config.AckPolicy == api.AckFlowControl
	src.durableMayExist = src.durable
	if src.durable && src.env.InMemory {
		src.ScheduleConsumerDeletion()
	}
	// Use the response's pending count only if no message has arrived yet. A message that overtook the response had a
	// more recent count.
	if src.awaitingFirstMessage {
		src.numPending = r.NumPending
	}
	src.initialBacklog = r.NumPending - min(src.lastStored.Consumer, r.NumPending)
	from := r.Delivered.Stream
	// For a durable consumer, start from the ack floor rather than the last delivered sequence. Delivered messages may
	// never have arrived here.
	if src.durable {
		from = r.AckFloor.Stream
	}
	isEmptyMirror := src.isMirror && src.stream.LastSeq() == 0
	if isEmptyMirror && from > 0 && from < api.MaxSeq {
		src.startMirrorAfter(from)
	}
	src.saveOriginIdentity(identity)
	if c := src.config.Consumer; c != nil && c.DeliverSubject != "" {
		r.Config.DeliverSubject = c.DeliverSubject
	}
	src.subscribeToDeliveries(r.Config.DeliverSubject)
	src.checkDeliveryStall()
	src.checkForPurges(r.NumPending)
	src.serveDirectGetsIfReady()
	src.updateDirectGets()
}

// checkOriginResponse checks the consumer and the origin stream described in the response r. It returns an error if
// sourcing cannot continue with them.
func (src *Source) checkOriginResponse(identity string, r *originResponse) *api.Error {
	if src.config.Consumer != nil && r.Config.AckPolicy != api.AckFlowControl {
		if src.isMirror {
			return api.ErrMirrorConsumerRequiresAckFC
		}
		return api.ErrSourceConsumerRequiresAckFC
	}
	if src.isOriginRecreated(identity, r.Origin) {
		return api.ErrConsumerStreamIdentityMismatch.With(identity)
	}
	return nil
}

// isOriginRecreated reports whether the origin has been deleted and recreated under the same name. For a mirror, an
// origin with a new identity still counts as the same stream if it has reached the mirror's last sequence. This lets
// the mirror follow an origin that was restored from a backup.
func (src *Source) isOriginRecreated(identity string, is *api.OriginInfo) bool {
	behind := is != nil && is.LastSeq < src.seq
	if identity == "" || src.identity == "" {
		return behind && src.sourcedAt > 0 && is.Created.UnixNano() > src.sourcedAt
	}
	return identity != src.identity && (behind || !src.isMirror)
}

// handleErrorResponse handles an error response to a consumer create or reset request.
func (src *Source) handleErrorResponse(err *api.Error) {
	switch {
	case errors.Is(err, api.ErrConsumerInvalidReset) && src.acceptFirstGap:
		// The consumer has rejected the start sequence. Reset it without one, and accept the position that it resumes
		// from.
		src.resetConsumer(0)
		src.acceptFirstGap = true
		return
	case errors.Is(err, api.ErrConsumerStreamIdentityMismatch):
		if !src.isMirror {
			src.restartFromBeginning()
			return
		}
		err = api.ErrConsumerStreamIdentityMismatch.With("the mirror has messages of another stream of this name")
	case errors.Is(err, api.ErrInvalidJSON), errors.Is(err, api.ErrRequiredAPILevel):
		// The origin's server may be too old for the newer consumer options, so alternate between requests with and
		// without them.
		src.legacyOrigin = !src.legacyOrigin
	}
	src.err = err
	src.scheduleConsumerRetry()
}

// restartFromBeginning discards the saved position and sources the origin from its first message. It is called when the
// origin has been recreated.
func (src *Source) restartFromBeginning() {
	src.env.Log.Noticef("JetStream stream '%s > %s' sources a new stream %q from its beginning", src.env.Account.Name(), src.env.Stream, src.config.Name)
	src.stream.RequireCommit()
	src.stream.RemoveSourceCursor(src.cursor.Name())
	src.identity, src.seq = "", 0
	if err := src.openCursor(); err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
		return
	}
	src.RequestConsumer()
}

// startMirrorAfter makes an empty mirror skip all sequences up to and including seq, so that the mirror begins where
// the consumer on the origin begins. [J-92]
func (src *Source) startMirrorAfter(seq uint64) {
	src.stream.AdvanceLastSeq(seq)
	src.seq = seq
}
