package mqtt

// This file reads and writes the record of a session.

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/mqtt/packet"
)

// sessionRecord is the stored form of a session. It has the JSON format of nats-server, plus the "midge"
// key.
type sessionRecord struct {
	Origin    string                     `json:"origin,omitempty"` // hash of the name of the server that wrote the record
	ID        string                     `json:"id"`
	Clean     bool                       `json:"clean,omitempty"` // the session cannot be resumed
	Subs      map[string]byte            `json:"subs,omitempty"`  // QoS by filter key
	Consumers map[string]*consumerConfig `json:"cons,omitempty"`  // by filter key
	Pubrel    *consumerConfig            `json:"pubrel,omitempty"`
	Midge     sessionExtension           `json:"midge"`

	numFilters int // the number of keys in Subs and Midge.Options together
}

// sessionExtension is the part of a record that nats-server does not have.
type sessionExtension struct {
	Expiry   uint32                         `json:"expiry"`            // seconds
	Owner    string                         `json:"owner,omitempty"`   // token of the last connection; empty in a record of nats-server
	Server   string                         `json:"server,omitempty"`  // instance token of the server, while the client is connected
	Cluster  string                         `json:"cluster,omitempty"` // that server's cluster
	Ended    time.Time                      `json:"ended,omitzero"`    // when the last connection ended
	Closed   bool                           `json:"closed,omitempty"`  // the last connection saved Open when it ended
	Options  map[string]subscriptionOptions `json:"options,omitempty"` // the filters that Subs cannot describe, by key
	Groups   []string                       `json:"groups,omitempty"`  // the keys of the shared filters that have a consumer
	Open     []unackedDelivery              `json:"open,omitempty"`
	Overflow *overflow                      `json:"overflow,omitempty"` // continues Open
	Log      *filterLog                     `json:"log,omitempty"`      // replaces the filters and consumers; set only in the stored form
}

// unackedDelivery is a message that the client has not acknowledged.
type unackedDelivery struct {
	ID     uint16 `json:"id"` // 0 if the message has not been sent
	QoS    byte   `json:"qos"`
	Filter string `json:"filter"`        // the subscription's filter.key
	Seq    uint64 `json:"seq,omitempty"` // stream sequence; if it is 0, the fields below hold the message

	Released bool   `json:"released,omitempty"` // PUBREL was sent
	Retain   bool   `json:"retain,omitempty"`
	Subject  []byte `json:"subject,omitempty"`
	Header   []byte `json:"header,omitempty"`
	Payload  []byte `json:"payload,omitempty"`
}

func (d *delivery) toUnacked() unackedDelivery {
	o := unackedDelivery{ID: d.id, QoS: d.qos, Filter: d.sub.key(), Seq: d.source.Seq, Released: d.state == stateReleased}
	if o.Seq == 0 && !o.Released {
		o.Retain = d.retain
		o.Subject = d.subject
		o.Header = d.header
		o.Payload = d.payload
	}
	return o
}

// session is a sessionRecord together with its stream sequence. Only one goroutine may use it at a time.
type session struct {
	sessionRecord
	account *account
	seq     uint64     // stream sequence of the record; 0 if it is not stored
	log     *filterLog // the log that the stored record names, or nil

	unreachableAt mono.Time // since when the sweeps have missed the server of the session's connection; 0 if they have not

	// The fields below are set only while the session belongs to a connection.
	conn           *core.Conn
	pubrelBinding  *core.Subscription       // receives the stored PUBRELs
	storedPubrels  []*delivery              // PUBRELs loaded during CONNECT, kept until resumeDeliveries
	groupConsumers map[string]groupConsumer // the consumers of the groups that the connection has joined, by filter key
	wasClosed      bool                     // the previous connection saved its unacknowledged deliveries
	maxPartBytes   int                      // see Conn.updatePartSize
	isUnstored     bool                     // the session is clean and has no record, because its consumers end with this server
	hasLeftovers   bool                     // the record may have consumers that no filter needs
}

var (
	errIDCollision   = packet.NewError(packet.InvalidClientID, "another client ID has the same hash")
	errRecordChanged = errors.New("another server has changed the session")
)

// loadSession returns the stored session of a client ID. If there is none, the result is empty and its seq is 0.
func (a *account) loadSession(clientID string) (*session, error) {
	for incompleteSeq := uint64(0); ; {
		s, err := a.loadRecord(clientID)
		if err == nil {
			err = s.replayLog()
		}
		switch {
		case !errors.Is(err, errLogIncomplete):
			return s, err
		case s.seq == incompleteSeq:
			// The client learns that it has no session, and subscribes again.
			a.warnf("the session %.128q cannot be resumed: %v", clientID, err)
			s.Clean = true
			return s, nil
		}
		incompleteSeq = s.seq // the owner may have replaced the record and deleted the log meanwhile
	}
}

// loadRecord is like loadSession, but does not read the log of the session's filters.
func (a *account) loadRecord(clientID string) (*session, error) {
	m, err := a.sessions.loadMsg(a.requestDeadline(), object{"last_by_subj": a.sessions.prefix + hashName(clientID)})
	if m == nil {
		return &session{account: a, sessionRecord: sessionRecord{ID: clientID}}, err
	}
	s := a.decodeSession(m)
	if s == nil {
		return &session{account: a, seq: m.Seq, sessionRecord: sessionRecord{ID: clientID, Clean: true}}, nil
	}
	if s.ID != clientID {
		return nil, errIDCollision
	}
	return s, nil
}

// decodeSession decodes a record. It logs a warning and returns nil if the record is invalid.
func (a *account) decodeSession(m *storedMsg) *session {
	s := &session{account: a, seq: m.Seq, sessionRecord: sessionRecord{Midge: sessionExtension{Expiry: neverExpires}}}
	if json.Unmarshal(m.Payload, &s.sessionRecord) != nil || s.ID == "" {
		a.warnf("skipped the session %q, which cannot be read", m.Subject)
		return nil
	}
	maps.DeleteFunc(s.Consumers, func(_ string, c *consumerConfig) bool { return !c.isValid() })
	if !s.Pubrel.isValid() {
		s.Pubrel = nil
	}
	s.numFilters = len(s.filters())
	s.log = s.Midge.Log
	s.Midge.Log = nil
	return s
}

// save replaces the record in the stream. It returns errRecordChanged if another owner has written it meanwhile.
//
// A log may have grown beyond what the stream accepts as one record. The record then keeps its log, so save must not be
// used to store a change of filters.
func (s *session) save() error {
	err := s.saveWhole()
	if _, isRefusal := errors.AsType[*apiError](err); isRefusal && !isTemporary(err) && s.log != nil {
		return s.writeRecordWithLog()
	}
	return err
}

// saveWhole stores the record with all its filters, and deletes their log.
func (s *session) saveWhole() error {
	log := s.log
	if log != nil {
		log.isOpen = false
	}
	err := s.writeRecord(&s.sessionRecord)
	if err == nil && log != nil {
		s.account.deleteParts(log.seqs)
		s.log = nil
	}
	return err
}

// writeRecord stores record as the session's; see save.
func (s *session) writeRecord(record *sessionRecord) error {
	a := s.account
	record.Origin = a.server.origin
	payload, err := json.Marshal(record)
	for err == nil {
		var r response
		r, err = a.replaceInSessions(a.sessions.prefix+hashName(s.ID), s.seq, payload)
		if err == nil {
			s.seq = r.Seq
		}
		if !hasCode(err, codeWrongLastSequence) {
			break
		}
		// The conflicting write may be this owner's own earlier write, if its acknowledgement was lost.
		var current *session
		current, err = a.loadRecord(s.ID)
		if err == nil {
			if current.Midge.Owner != s.Midge.Owner || current.seq == s.seq {
				return errRecordChanged
			}
			s.seq = current.seq
		}
	}
	return err
}

// replaceInSessions stores a message in the stream of sessions, provided that the subject's present message has the
// sequence seq. 0 stands for no message.
func (a *account) replaceInSessions(subject string, seq uint64, payload []byte) (response, error) {
	return a.roundTripWithRetry(request{
		stream: a.sessions, subject: []byte(subject), payload: payload, deadline: a.requestDeadline(),
		header: fmt.Appendf(a.newSessionHeaderBlock(), "%s:%d\r\n\r\n", expectedSeqHeader, seq), isWrite: true,
	})
}

// deleteAllButRecord deletes everything that the session has in the streams, except for its record. It first marks the
// record, so that the session is not resumed half deleted, and so that any server can finish the work. owner is a
// unique token.
func (s *session) deleteAllButRecord(owner string) error {
	a := s.account
	s.Clean, s.Midge = true, sessionExtension{Owner: owner, Ended: time.Now().UTC(), Groups: s.Midge.Groups}
	if err := s.save(); err != nil {
		return err
	}
	if err := s.deleteConsumers(s.listConsumerKeys()); err != nil {
		return err
	}
	if s.Pubrel != nil {
		if err := a.pubrels.deleteConsumer(s.Pubrel.Durable); err != nil {
			return err
		}
	}
	_, err := a.requestJetStreamAPI(nil, a.requestDeadline(), "STREAM.PURGE."+a.qos2in.name, object{"filter": a.qos2SubjectPrefix(s.ID) + "*"})
	return ignoreCodes(err, codeStreamNotFound)
}

// remove deletes the session from the streams. owner is a unique token.
func (s *session) remove(owner string) error {
	if s.seq == 0 {
		return nil
	}
	if err := s.deleteAllButRecord(owner); err != nil {
		return err
	}
	return s.account.sessions.deleteMsg(s.account.requestDeadline(), s.seq)
}

// listConsumerKeys returns the keys of the filters that have a consumer, of their own or of their group.
func (r *sessionRecord) listConsumerKeys() []string {
	return slices.AppendSeq(slices.Clone(r.Midge.Groups), maps.Keys(r.Consumers))
}

// deleteConsumers deletes the consumers of the given filter keys, or leaves their groups, and removes them from the
// record in memory.
func (s *session) deleteConsumers(keys []string) error {
	if err := s.leaveGroups(keys); err != nil {
		return err
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return s.Consumers[key] == nil })
	err := s.account.server.runInParallel(len(keys), func(i int) error {
		name := s.Consumers[keys[i]].Durable
		s.account.connsByConsumer.Delete(name) // so that the advisory does not close the connection
		return s.account.messages.deleteConsumer(name)
	})
	if err == nil {
		for _, key := range keys {
			delete(s.Consumers, key)
		}
	}
	return err
}

// unlimitedLifetime is the lifetime of a session that does not expire.
const unlimitedLifetime = neverExpires * time.Second

// lifetime returns how long the session lasts without a connection.
func (s *session) lifetime() time.Duration {
	d := time.Duration(s.Midge.Expiry) * time.Second
	if most := s.account.server.settings.Load().MaxSessionExpiry; most > 0 {
		return min(d, most)
	}
	return d
}

// isResumable reports whether the session exists and has not expired.
func (s *session) isResumable() bool {
	return s.seq != 0 && !s.Clean && s.lifetime() > 0 && (s.Midge.Ended.IsZero() || s.sinceEnd() < s.lifetime())
}

// filters returns the options of the session's filters, by key.
func (r *sessionRecord) filters() map[string]subscriptionOptions {
	all := make(map[string]subscriptionOptions, len(r.Subs))
	for key, qos := range r.Subs {
		all[key] = subscriptionOptions{QoS: min(qos, 2)}
	}
	maps.Copy(all, r.Midge.Options)
	return all
}

// findFilter returns the options of the filter with the given key, if the session has it.
func (r *sessionRecord) findFilter(key string) (subscriptionOptions, bool) {
	if o, ok := r.Midge.Options[key]; ok {
		return o, true
	}
	qos, ok := r.Subs[key]
	return subscriptionOptions{QoS: min(qos, 2)}, ok
}

func (r *sessionRecord) hasFilter(f filter) bool {
	_, ok := r.findFilter(f.key())
	return ok
}

func (r *sessionRecord) setFilter(f filter, o subscriptionOptions) {
	r.deleteFilter(f)
	r.numFilters++
	if f.group == "" {
		setEntry(&r.Subs, f.key(), o.QoS)
	}
	if f.group != "" || o != (subscriptionOptions{QoS: o.QoS}) {
		setEntry(&r.Midge.Options, f.key(), o)
	}
}

func (r *sessionRecord) deleteFilter(f filter) {
	if r.hasFilter(f) {
		r.numFilters--
	}
	delete(r.Subs, f.key())
	delete(r.Midge.Options, f.key())
}

// setEntry sets an entry of a map that may be nil.
func setEntry[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
