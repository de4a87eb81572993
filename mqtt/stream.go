package mqtt

// This file creates the streams at their first use, and holds back requests while a stream is unavailable.

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/core"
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

func newStreams(a *account) streams {
	const perSubject = "max_msgs_per_subject"
	sessionPrefix := "$MQTT.sess."
	if a.domain != "" {
		sessionPrefix += a.domain + "."
	}
	define := func(name, prefix string, config object) *stream {
		return &stream{account: a, name: name, prefix: prefix, config: config}
	}
	return streams{
		sessions: define("$MQTT_sess", sessionPrefix, object{perSubject: 1}),
		messages: define("$MQTT_msgs", "$MQTT.msgs.", object{"retention": "interest"}),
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

	ready       atomic.Bool           // the stream is known to exist, and the backlog is empty
	respondedAt atomic.Int64          // time of the last successful blocking request, in Unix nanoseconds
	createErr   atomic.Pointer[error] // the latest errStreamNotCreated

	mu           sync.Mutex // guards the fields below
	backlog      []*request // unsent requests, in order; a goroutine runs sendBacklog while there are any
	backlogBytes int
}

func (r *request) size() int { return len(r.subject) + len(r.header) + len(r.payload) }

// addToBacklog keeps r until the stream is available. It returns false if the backlog is full.
func (s *stream) addToBacklog(r *request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backlogBytes > maxBacklogBytes {
		return false
	}
	r.subject, r.header, r.payload = bytes.Clone(r.subject), bytes.Clone(r.header), bytes.Clone(r.payload)
	s.ready.Store(false)
	s.backlogBytes += r.size()
	if s.backlog = append(s.backlog, r); len(s.backlog) == 1 {
		s.account.server.deps.Broker.Go("mqtt backlog", func() { s.sendBacklog(r) })
	}
	return true
}

// sendBacklog makes sure that the stream exists, and sends the backlog, whose first request is r. It returns when every
// request has been sent or has failed.
func (s *stream) sendBacklog(r *request) {
	a := s.account
	for {
		err := s.ensureExists()
		if err != nil && !isNoJetStream(err) && !a.server.isStopping() {
			a.warnf("stream %s: %v", s.name, err)
		}
		a.server.withPublisher(func(p *core.Publisher) {
			for ; r != nil; r = s.popBacklog(err == nil) {
				switch {
				case a.requests.find(r.id) == nil: // timed out
				case err != nil && !isTemporary(err):
					a.finishRequest(p, r, nil, err)
				case err != nil || !a.publishRequest(p, r):
					return
				}
			}
		})
		if r == nil || !a.server.sleepUnlessStopped(retryPause) {
			return
		}
	}
}

// popBacklog removes the first request of the backlog and returns the next. If none is left and the stream exists, later
// requests are sent directly.
func (s *stream) popBacklog(exists bool) *request {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlogBytes -= s.backlog[0].size()
	s.backlog[0] = nil
	if s.backlog = s.backlog[1:]; len(s.backlog) > 0 {
		return s.backlog[0]
	}
	s.backlog = nil
	s.ready.Store(exists)
	return nil
}

// errStreamNotCreated means that a stream does not exist, and that JetStream refuses to create it, for example because of
// the account's limits.
var errStreamNotCreated = errors.New("the stream cannot be created")

// ensureExists creates the stream unless it exists. An existing stream keeps the limits that an operator gave it.
func (s *stream) ensureExists() error {
	a := s.account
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

// isReachable reports whether the stream exists and has a leader, judging by subscriptions alone.
func (s *stream) isReachable() bool { return s.account.core.HasSubscription([]byte(s.prefix+">"), "") }
