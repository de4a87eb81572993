package mqtt

// This file creates the streams, and holds back requests while a stream is unavailable.

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/midge-nats/midge/internal/core"
)

// maxBacklogBytes limits the requests that wait for one unavailable stream.
const maxBacklogBytes = 64 << 20

// streams are the streams that MQTT uses in an account.
type streams struct {
	sessions *stream // one record for each persistent session
	messages *stream // messages of QoS 1 and 2 that persistent sessions have yet to acknowledge
	retained *stream // one retained message for each subject
	qos2in   *stream // messages of QoS 2 from persistent sessions, until their PUBREL
	pubrels  *stream // PUBRELs to persistent sessions, until their PUBCOMP
}

// sessionsPrefix begins the subjects of the stream of sessions, in every JetStream domain.
const sessionsPrefix = "$MQTT.sess."

// messagesPrefix begins the subjects of the stream of messages.
const messagesPrefix = "$MQTT.msgs."

func newStreams(a *account) streams {
	const perSubject = "max_msgs_per_subject"
	sessionPrefix := sessionsPrefix
	if a.domain != "" {
		sessionPrefix += a.domain + "."
	}
	define := func(name, prefix string, config object) *stream {
		return &stream{account: a, name: name, prefix: prefix, config: config}
	}
	return streams{
		sessions: define("$MQTT_sess", sessionPrefix, object{perSubject: 1}),
		messages: define("$MQTT_msgs", messagesPrefix, object{"retention": "interest"}),
		retained: define("$MQTT_rmsgs", "$MQTT.rmsgs.", object{perSubject: 1, "allow_direct": true}),
		qos2in:   define("$MQTT_qos2in", "$MQTT.qos2.in.", object{perSubject: 1, "discard": "new", "discard_new_per_subject": true}),
		pubrels:  define("$MQTT_out", "$MQTT.out.", object{"retention": "interest"}),
	}
}

// stream is this server's handle of one of an account's MQTT streams.
type stream struct {
	// Immutable after construction.
	account *account
	name    string
	prefix  string // common prefix of the stream's subjects
	config  object // the settings that differ between the streams

	ready     atomic.Bool           // the stream is known to exist, and the backlog is empty
	isRefused atomic.Bool           // the latest definite result of ensureExists was errStreamNotCreated
	createErr atomic.Pointer[error] // the latest errStreamNotCreated

	lane   requestLane
	checks singleflight.Group // see ensureExistsJointly

	mu           sync.Mutex // guards the fields below
	isSending    bool       // a goroutine runs sendBacklog
	backlog      []*request // unsent requests, in order
	backlogBytes int
}

func (r *request) size() int { return len(r.subject) + len(r.header) + len(r.payload) }

// addToBacklog keeps r until the stream is available. It returns false if the backlog is full.
func (s *stream) addToBacklog(r *request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backlogBytes > maxBacklogBytes || !s.account.server.requestBytes.TryAdd(int64(r.size())) {
		return false
	}
	if r.write == nil {
		r.subject, r.header = bytes.Clone(r.subject), bytes.Clone(r.header)
	}
	if r.write == nil || !r.write.isKept {
		r.payload = bytes.Clone(r.payload)
	}
	s.backlogBytes += r.size()
	s.backlog = append(s.backlog, r)
	s.holdRequestsLocked()
	return true
}

// repeatWrites sends the unanswered writes again once the stream responds. Later requests wait behind them.
func (s *stream) repeatWrites() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holdRequestsLocked()
}

// holdRequestsLocked directs further requests to the backlog, and makes sure that sendBacklog runs.
func (s *stream) holdRequestsLocked() {
	s.ready.Store(false)
	if !s.isSending {
		s.isSending = true
		s.account.server.deps.Broker.Go("mqtt backlog", s.sendBacklog)
	}
}

// sendBacklog makes sure that the stream exists, and sends the unanswered writes and then the backlog. It returns when
// every request has been sent or has failed.
func (s *stream) sendBacklog() {
	a := s.account
	for {
		err := s.ensureExists()
		if err != nil && !isNoJetStream(err) && !a.server.isStopping() {
			a.warnf("stream %s: %v", s.name, err)
		}
		isDone := false
		a.server.withPublisher(func(p *core.Publisher) {
			for _, r := range a.requests.listRepeatableWrites(s) {
				if !s.sendOrFail(p, r, err) {
					return
				}
			}
			for r := s.peekBacklog(err == nil); r != nil; r = s.peekBacklog(err == nil) {
				if !s.sendOrFail(p, r, err) {
					return
				}
				s.popBacklog()
			}
			isDone = true
		})
		if isDone || !a.server.sleepUnlessStopped(retryPause) {
			return
		}
	}
}

// sendOrFail sends or finishes a request that has waited, given the result of ensureExists. It returns false if the
// request has to wait longer.
func (s *stream) sendOrFail(p *core.Publisher, r *request, streamErr error) bool {
	a := s.account
	if a.requests.find(r.id) == nil {
		return true // answered or timed out
	}
	switch {
	case r.write != nil && r.write.isObsolete != nil && r.write.isObsolete():
		a.finishRequest(p, r, nil, errObsolete)
	case streamErr != nil && !isTemporary(streamErr):
		a.finishRequest(p, r, nil, streamErr)
	default:
		return streamErr == nil && a.publishRequest(p, r)
	}
	return true
}

// peekBacklog returns the first request of the backlog. If there is none, sendBacklog must return, and later requests
// are sent directly if the stream exists.
func (s *stream) peekBacklog(exists bool) *request {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.backlog) > 0 {
		return s.backlog[0]
	}
	s.backlog, s.isSending = nil, false
	s.ready.Store(exists)
	return nil
}

func (s *stream) popBacklog() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlogBytes -= s.backlog[0].size()
	s.account.server.requestBytes.Add(-int64(s.backlog[0].size()))
	s.backlog[0] = nil
	s.backlog = s.backlog[1:]
}

// errStreamNotCreated means that a stream does not exist, and that JetStream refuses to create it, for example because
// of the account's limits.
var errStreamNotCreated = errors.New("the stream cannot be created")

// ensureExists creates the stream unless it exists. An existing stream keeps the limits that an operator gave it.
func (s *stream) ensureExists() (err error) {
	a := s.account
	defer func() {
		if !isTemporary(err) {
			s.isRefused.Store(errors.Is(err, errStreamNotCreated))
		}
	}()
	if a.streamDomain.Load() == nil {
		info, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "INFO", nil)
		if err != nil {
			return err
		}
		a.streamDomain.Store(&info.Domain)
	}
	info, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.INFO."+s.name, nil)
	switch {
	case hasCode(err, codeStreamNotFound):
		replicas := a.server.settings.Load().StreamReplicas()
		config := object{"name": s.name, "subjects": []string{s.prefix + ">"}, "storage": "file", "num_replicas": replicas}
		maps.Copy(config, s.config)
		_, err = a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.CREATE."+s.name, config)
		if hasCode(err, codeNoPeers) {
			if s == a.messages { // do not make the publishes of clean sessions wait for the servers
				err = errStreamNotCreated
			}
			return fmt.Errorf("%w: start %d servers with JetStream, or set stream_replicas", err, replicas)
		}
		if _, isRefusal := errors.AsType[*apiError](err); isRefusal && !isTemporary(err) && !hasCode(err, codeStreamNameInUse) {
			err = fmt.Errorf("%w: %w", errStreamNotCreated, err)
			s.createErr.Store(&err)
		}
		return ignoreCodes(err, codeStreamNameInUse)
	case err == nil && s == a.retained:
		return a.upgradeRetainedStream(info.Config)
	}
	return err
}

// ensureExistsJointly is like ensureExists, but concurrent callers share a call. A busy stream is often not ready, and
// a request for each client would make it busier.
func (s *stream) ensureExistsJointly() error {
	for end := s.account.requestDeadline(); ; {
		_, err, isShared := s.checks.Do("", func() (any, error) { return nil, s.ensureExists() })
		hasJoinedLate := isShared && time.Until(end) > firstAttemptTimeout
		if !isTemporary(err) || !hasJoinedLate || !s.account.server.sleepUnlessStopped(retryPause) {
			return err
		}
	}
}

// createMessageStreams creates the streams that hold the messages of the account's devices, unless that has been done,
// and waits for at most timeout. The first publish would be too late for a mirror or source: $MQTT_msgs keeps nothing
// until their consumer exists.
func (a *account) createMessageStreams(timeout time.Duration) {
	if a.createsStreams.Swap(true) {
		return
	}
	done := make(chan struct{})
	a.server.deps.Broker.Go("mqtt streams", func() {
		defer close(done)
		// The stream of sessions comes first, in case the account's limits do not allow all. An error is reported when
		// a stream is needed.
		for _, s := range []*stream{a.sessions, a.messages, a.retained} {
			if err := s.ensureExists(); err != nil && !errors.Is(err, errStreamNotCreated) {
				a.createsStreams.Store(false) // the next CONNECT tries again
				return
			}
		}
	})
	a.server.await(done, timeout)
}

// isReachable reports whether the stream exists and has a leader, judging by subscriptions alone.
func (s *stream) isReachable() bool { return s.account.core.HasSubscription([]byte(s.prefix+">"), "") }
