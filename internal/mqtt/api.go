package mqtt

// This file is a blocking client of the JetStream API.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxConcurrentRequests limits an account's blocking requests, so that thousands of clients that connect at once do not
// overflow the API's queue.
const maxConcurrentRequests = 128

// maxConcurrentConsumerChanges limits an account's requests that create a consumer, and likewise those that delete one.
// Those that arrive together share syncs.
const maxConcurrentConsumerChanges = 64

// maxConcurrentConsumerUpdates limits an account's requests that update a consumer. The stream syncs a file for each,
// one after the other, so more would only wait there and time out.
const maxConcurrentConsumerUpdates = 8

// retryPause is the pause before a request that found no responder is repeated.
const retryPause = 25 * time.Millisecond

// firstAttemptTimeout is how long a blocking request waits before it is repeated, since a request to a leader that has
// just failed gets no response. The timeout doubles with each such attempt, up to requestTimeout.
const firstAttemptTimeout = time.Second

// slowAttemptTimeout takes the place of firstAttemptTimeout while responses are late. A repeat would then only double
// the work.
const slowAttemptTimeout = maxOutage / 4

// apiError is the error in a response of JetStream.
type apiError struct {
	Status      int    `json:"code"`
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

// Error returns the description.
func (e *apiError) Error() string { return e.Description }

// The values of apiError.Code that this package checks for.
const (
	codeAccountResources    = 10002
	codeNoPeers             = 10005
	codeUnavailable         = 10008
	codeNotLeader           = 10009
	codeConsumerNameInUse   = 10013
	codeConsumerNotFound    = 10014
	codeServerResources     = 10023
	codeMaxConsumers        = 10026
	codeMaxStreams          = 10027
	codeNoMessage           = 10037
	codeNotForAccount       = 10039
	codeSequenceNotFound    = 10043
	codeStorageResources    = 10047
	codeMessageTooLarge     = 10054
	codeDeleteFailed        = 10057
	codeStreamNameInUse     = 10058
	codeStreamNotFound      = 10059
	codeWrongLastMsgID      = 10070
	codeWrongLastSequence   = 10071
	codeNotEnabled          = 10076
	codeStoreFailed         = 10077
	codeStreamOffline       = 10118
	codeMaxAckPending       = 10121
	codeDuplicateInProgress = 10158
	codeWriteInProgress     = 10164
	codeTooManyRequests     = 10167
)

// hasCode reports whether err is an apiError with one of the codes.
func hasCode(err error, codes ...int) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && slices.Contains(codes, e.Code)
}

func isNoJetStream(err error) bool { return hasCode(err, codeNotForAccount, codeNotEnabled) }

// isSubjectFull reports whether a stream has refused a message because of its max_msgs_per_subject. The API has one
// code for all refusals of a store, so only the description tells them apart.
func isSubjectFull(err error) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && e.Code == codeStoreFailed && drops.IsSubjectFull(e.Description)
}

// isTemporary reports whether a request that failed with err may succeed if it is repeated.
func isTemporary(err error) bool {
	return errors.Is(err, errTimeout) || errors.Is(err, errNoResponders) || errors.Is(err, errOverloaded) ||
		hasCode(err, codeNoPeers, codeUnavailable, codeNotLeader, codeStreamOffline, codeDuplicateInProgress, codeWriteInProgress, codeTooManyRequests)
}

// toPacketError returns the reason code and text that a client gets for a failure of JetStream.
func toPacketError(err error) *packet.Error {
	if e, ok := errors.AsType[*packet.Error](err); ok {
		return e
	}
	if hasCode(err, codeAccountResources, codeServerResources, codeMaxConsumers, codeMaxStreams, codeStorageResources, codeMessageTooLarge, codeStoreFailed) {
		return packet.NewError(packet.QuotaExceeded, err.Error())
	}
	return packet.NewError(packet.UnspecifiedError, err.Error())
}

// response holds the fields of JetStream API responses that this package uses.
type response struct {
	Error       *apiError       `json:"error"`
	Domain      string          `json:"domain"`
	Seq         uint64          `json:"seq"`
	Message     *storedMsg      `json:"message"`
	IsLastMatch bool            `json:"is_last_match"` // see loadNextMsg
	Config      json.RawMessage `json:"config"`
	AckPending  int             `json:"num_ack_pending"`
	Pending     int64           `json:"num_pending"`
	PushBound   bool            `json:"push_bound"`
	Consumers   json.RawMessage `json:"consumers"` // names or a number, depending on the endpoint
	Delivered   struct {
		ConsumerSeq uint64 `json:"consumer_seq"`
	} `json:"delivered"`
	State struct {
		Messages uint64 `json:"messages"`
		LastSeq  uint64 `json:"last_seq"`
	} `json:"state"`
}

// storedMsg is a message in a stream.
type storedMsg struct {
	Subject string    `json:"subject"`
	Seq     uint64    `json:"seq"`
	Header  []byte    `json:"hdrs"`
	Payload []byte    `json:"data"`
	Time    time.Time `json:"time"`
}

// parseResponse decodes a response, and returns the error that it reports, if any.
func parseResponse(payload []byte) (r response, err error) {
	if len(payload) == 0 { // a status without a body
		return r, errNoResponders
	}
	if err := json.Unmarshal(payload, &r); err != nil {
		return r, fmt.Errorf("invalid response of JetStream: %w", err)
	}
	if r.Error != nil {
		return r, r.Error
	}
	return r, nil
}

// object is a JSON object in a request.
type object = map[string]any

// apiSubject returns the subject of an API endpoint. It applies the account's mappings, which implement domains.
func (a *account) apiSubject(endpoint string) []byte {
	subject := []byte("$JS.API." + endpoint)
	if domain := a.server.settings.Load().APIDomain; domain != "" {
		subject = []byte("$JS." + domain + ".API." + endpoint)
	}
	if maps := a.core.Mappings(); maps != nil {
		if to, matched, lost := maps.Map(nil, subject); matched && !lost {
			return to
		}
	}
	return subject
}

// requestJetStreamAPI sends an idempotent request to the API and waits for the response. If s is not nil, that stream
// is created first if necessary.
func (a *account) requestJetStreamAPI(s *stream, deadline time.Time, endpoint string, body object) (r response, err error) {
	var payload []byte
	if body != nil {
		payload, err = json.Marshal(body)
		if err != nil {
			return r, err
		}
	}
	return a.roundTripWithRetry(request{stream: s, subject: a.apiSubject(endpoint), payload: payload, deadline: deadline, inboxShard: a.chooseLane(s)})
}

// roundTripWithRetry sends an idempotent request, and repeats it after temporary failures until its deadline.
func (a *account) roundTripWithRetry(template request) (resp response, err error) {
	began := mono.Now()
	isUrgent := time.Until(template.deadline) < a.server.settings.Load().APITimeout/2 // the caller has chosen to give up early
	if !isUrgent {
		template.deadline = a.extendIfBusy(template.deadline, began)
	}
	for timeout := firstAttemptTimeout; ; {
		var payload []byte
		attemptedAt := time.Now()
		payload, err = a.roundTrip(&template, timeout)
		if err == nil {
			resp, err = parseResponse(payload)
		}
		switch {
		case errors.Is(err, errTimeout):
			timeout = min(2*timeout, max(a.requestTimeout(a.isBusy()), firstAttemptTimeout))
		case hasCode(err, codeTooManyRequests):
			a.wasLateAt.Store(mono.Now())
		case template.stream != nil && hasCode(err, codeStreamNotFound):
			template.stream.ready.Store(false)
		case isNoJetStream(err):
			a.noJetStreamAt.Store(mono.Now())
			return resp, err
		case err == nil, hasCode(err, codeNoMessage, codeStreamNotFound):
			a.noJetStreamAt.Store(0)
			a.respondedAt.Store(mono.Now())
			if time.Since(attemptedAt) >= firstAttemptTimeout {
				a.wasLateAt.Store(mono.Now())
			}
			return resp, err
		case !isTemporary(err):
			return resp, err
		}
		if !isUrgent && !hasCode(err, codeNoPeers) { // servers are not missing because of load
			template.deadline = a.extendIfBusy(template.deadline, began)
		}
		if time.Until(template.deadline) < retryPause || !a.server.sleepUnlessStopped(retryPause) {
			return resp, err
		}
	}
}

// acquireRequestSlot acquires the semaphore slots, which the caller must release, and returns the request's new
// deadline. The deadline is extended by the time spent waiting while the streams were responding to other requests,
// so that a spike of clients is slowed down instead of refused. During an outage the wait still ends, because the
// requests ahead time out.
func (a *account) acquireRequestSlot(slots chan<- struct{}, deadline time.Time) time.Time {
	start := mono.Now()
	slots <- struct{}{}
	return deadline.Add(max(a.respondedAt.Load().Sub(start), 0))
}

// roundTrip sends a request once and returns the payload of the final response. It gives up after timeout, unless
// the request cannot have been lost. The time spent behind other requests extends the template's deadline.
func (a *account) roundTrip(template *request, timeout time.Duration) (payload []byte, err error) {
	// The requests that create a stream take no slot, because the holders of all slots may be waiting for them.
	if template.stream != nil {
		queuedAt := time.Now()
		template.deadline = a.acquireRequestSlot(a.requestSlots, template.deadline)
		defer func() { <-a.requestSlots }()
		if time.Now().After(template.deadline) {
			return nil, errTimeout
		}
		// Behind a long queue, a response is more likely late than lost, and a repeat would have to queue again.
		timeout = max(timeout, min(time.Since(queuedAt), slowAttemptTimeout))
	}
	if isWithin(&a.wasLateAt, slowAttemptTimeout) {
		timeout = max(timeout, slowAttemptTimeout)
	}
	r := *template
	r.timeout = min(timeout, time.Until(r.deadline))
	if end := time.Now().Add(timeout); end.Before(r.deadline) && !a.hasOwnStreams.Load() {
		r.deadline = end
	}
	firstDeadline := r.deadline
	result := make(chan error, 1)
	r.done = func(_ *core.Publisher, m *core.Msg, err error) {
		if err == nil {
			payload = bytes.Clone(m.Payload())
		}
		result <- err
	}
	if r.inboxShard != 0 {
		r.stream.lane.send(a, &r)
	} else {
		a.server.withPublisher(func(p *core.Publisher) {
			a.sendRequest(p, &r)
			a.yieldIfBusy(p)
		})
	}
	err = <-result
	template.deadline = template.deadline.Add(r.deadline.Sub(firstDeadline))
	return payload, err
}

// yieldIfBusy lets the requests of many connections share a write to a route, if other requests are in progress.
func (a *account) yieldIfBusy(p *core.Publisher) {
	if len(a.requestSlots) > 1 {
		p.YieldBeforeFlush()
	}
}

// requestAPI sends a request about the stream to the endpoint with the given prefix, such as "STREAM.INFO".
func (s *stream) requestAPI(deadline time.Time, prefix string, body object) (response, error) {
	return s.account.requestJetStreamAPI(s, deadline, prefix+"."+s.name, body)
}

// loadMsg returns the message that the query selects, as the stream's leader has it, or nil if there is none.
func (s *stream) loadMsg(deadline time.Time, query object) (*storedMsg, error) {
	r, err := s.requestAPI(deadline, "STREAM.MSG.GET", query)
	return r.Message, ignoreCodes(err, codeNoMessage)
}

// extensionsHeader asks for the members that only midge's responses have. [J-151]
const extensionsHeader = headerStart + "Midge-Extensions:true" + crlf + crlf

// loadNextMsg is like loadMsg for the first message from a sequence on that matches pattern. If looksAhead is set, it
// also reports whether no later message matches. nats-server does not tell, so isLast is then false.
func (s *stream) loadNextMsg(deadline time.Time, pattern string, from uint64, looksAhead bool) (m *storedMsg, isLast bool, err error) {
	a := s.account
	template := request{stream: s, subject: a.apiSubject("STREAM.MSG.GET." + s.name), deadline: deadline, inboxShard: a.chooseLane(s)}
	template.payload, err = json.Marshal(nextMsgQuery{from, pattern})
	if err != nil {
		return nil, false, err
	}
	if looksAhead {
		template.header = []byte(extensionsHeader)
	}
	r, err := a.roundTripWithRetry(template)
	return r.Message, r.IsLastMatch, ignoreCodes(err, codeNoMessage)
}

// nextMsgQuery is the request of loadNextMsg.
type nextMsgQuery struct {
	From    uint64 `json:"seq"`
	Pattern string `json:"next_by_subj"`
}

// eachMsg calls f for the messages that match filter, in order, starting at the sequence from.
func (s *stream) eachMsg(filter string, from uint64, f func(*storedMsg)) error {
	for {
		m, _, err := s.loadNextMsg(s.account.requestDeadline(), filter, from, false)
		if m == nil {
			return err
		}
		f(m)
		from = m.Seq + 1
	}
}

// deleteMsg removes a message from the stream. It returns nil if the message is already gone.
func (s *stream) deleteMsg(deadline time.Time, seq uint64) error {
	_, err := s.requestAPI(deadline, "STREAM.MSG.DELETE", object{"seq": seq, "no_erase": true})
	if hasCode(err, codeSequenceNotFound, codeNoMessage, codeDeleteFailed) {
		if m, loadErr := s.loadMsg(s.account.requestDeadline(), object{"seq": seq}); m == nil {
			return loadErr
		}
	}
	return err
}

// ignoreCodes returns nil if err has one of the codes, and err otherwise.
func ignoreCodes(err error, codes ...int) error {
	if hasCode(err, codes...) {
		return nil
	}
	return err
}
