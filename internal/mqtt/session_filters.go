package mqtt

// This file stores changes to the subscriptions of a session. A consumer is added to the session's record
// before it is created, and removed from the record only after it is deleted. So a crash cannot leave an orphaned
// consumer.

import (
	"cmp"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/mqtt/packet"
)

// maxSessionFilters limits the filters of a persistent session, because its whole record is written when it connects
// and disconnects.
const maxSessionFilters = 10_000

// pendingConsumer is a consumer that a SUBSCRIBE has added to the record.
type pendingConsumer struct {
	filter
	config *consumerConfig // nil for the consumer of a group
}

// storeSubscriptions adds the accepted filters of a SUBSCRIBE to the session. It sets the error of those that fail.
func (c *Conn) storeSubscriptions(requests []*filterRequest) {
	if c.isPersistent {
		c.storeFilters(requests)
	} else {
		c.storeCleanFilters(requests)
	}
	for _, r := range requests {
		if r.storeErr != nil {
			c.server.log.Errorf("%s - MQTT: the subscription to %q cannot be stored: %v", c.conn, r.subject, r.storeErr)
			r.err = toPacketError(r.storeErr)
		}
	}
}

// storeFilters changes the record and creates the consumers. It sets storeErr in the requests that fail.
func (c *Conn) storeFilters(requests []*filterRequest) {
	s := c.session
	before, hadPubrel := make(map[string]subscriptionOptions), s.Pubrel != nil
	for _, r := range requests {
		if o, ok := s.findFilter(r.key()); ok {
			before[r.key()] = o
		}
	}
	added, changed := c.addFiltersToRecord(requests, before)
	if len(changed) == 0 {
		return
	}
	var keys []string
	for _, r := range changed {
		keys = r.appendKeys(keys)
	}
	c.updatePartSize()
	err := s.saveFilters(keys)
	var pubrelErr error
	if err == nil && s.Pubrel != nil && !hadPubrel {
		pubrelErr = c.account.pubrels.createConsumer(s.Pubrel)
	}
	if !hadPubrel && cmp.Or(err, pubrelErr) != nil {
		s.Pubrel = nil
	}
	failures := s.createConsumers(added, err)
	mustSave := false
	for _, r := range changed {
		failure := err
		for _, f := range r.allowed {
			failure = cmp.Or(failure, failures[f.key()])
		}
		if r.QoS == 2 {
			failure = cmp.Or(failure, pubrelErr)
		}
		if failure != nil {
			r.storeErr, mustSave = failure, true
			s.restoreFilter(r.filter, before)
		}
	}
	// During an outage the record is corrected later: by the next write, and when the session is resumed.
	isOutage := slices.ContainsFunc(added, func(n pendingConsumer) bool { return isTemporary(failures[n.key()]) })
	count := len(s.Consumers) + len(s.Midge.Groups)
	if err == nil && !isOutage {
		if s.hasLeftovers {
			keys = s.listKeys()
		}
		err = s.deleteUnusedConsumers(keys)
		if err == nil && (mustSave || len(s.Consumers)+len(s.Midge.Groups) < count) {
			err = s.saveFilters(keys)
		}
	}
	s.hasLeftovers = err != nil || isOutage
	if s.hasLeftovers && s.log != nil {
		s.log.isOpen = false // the log lacks the filters that were restored
	}
	if errors.Is(err, errRecordChanged) {
		c.fail(errTakenOver)
	}
}

// addFiltersToRecord changes the record in memory. It returns the consumers to create, and the requests that have
// changed something.
func (c *Conn) addFiltersToRecord(requests []*filterRequest, before map[string]subscriptionOptions) (added []pendingConsumer, changed []*filterRequest) {
	s := c.session
	for _, r := range requests {
		old, existed := before[r.key()]
		if r.err == nil && !s.hasFilter(r.filter) && s.numFilters >= maxSessionFilters {
			r.err = packet.NewError(packet.QuotaExceeded, "the session has too many subscriptions")
		}
		if r.err != nil {
			continue
		}
		isChange := !existed || old != r.subscriptionOptions
		s.setFilter(r.filter, r.subscriptionOptions)
		for _, f := range r.allowed {
			// If the filter needed none, a consumer in the record is left over from a failed SUBSCRIBE. It may not
			// exist, so create it again.
			switch config := s.Consumers[f.key()]; {
			case !r.needsConsumer():
			case f.group != "":
				if s.addGroup(f.key()) || !old.needsConsumer() || s.groupConsumers[f.key()].name == "" {
					added, isChange = append(added, pendingConsumer{filter: f}), true
				}
			case config == nil, !old.needsConsumer():
				config = cmp.Or(config, c.newFilterConsumer(f))
				setEntry(&s.Consumers, f.key(), config)
				added, isChange = append(added, pendingConsumer{f, new(*config)}), true
			}
		}
		if r.QoS == 2 && c.isPersistent && s.Pubrel == nil {
			s.Pubrel, isChange = c.server.newConsumerConfig(pubrelConsumerPrefix+c.hash, pubrelSubjectPrefix+c.hash, pubrelDeliverPrefix+c.hash), true
		}
		if isChange {
			changed = append(changed, r)
		}
	}
	return added, changed
}

// newFilterConsumer returns the configuration of a new consumer for the filter f, which is not shared.
func (c *Conn) newFilterConsumer(f filter) *consumerConfig {
	config := c.server.newConsumerConfig(c.hash+"_"+rand.Text()[:22], c.account.messages.prefix+f.subject, newDeliverSubject())
	if c.session.isUnstored || (!c.isPersistent && c.account.hasOwnStreams.Load()) {
		config.makeEphemeral()
	}
	return config
}

// createConsumers creates consumers in order, and returns the errors by filter key. After a temporary error, or if err
// is not nil, the remaining consumers fail without an attempt.
func (s *session) createConsumers(list []pendingConsumer, err error) map[string]error {
	failures := make(map[string]error)
	for _, n := range list {
		failure := err
		switch {
		case err != nil:
		case n.config == nil:
			failure = s.joinGroup(n.filter)
		default:
			failure = s.account.messages.createConsumer(n.config)
		}
		failures[n.key()] = failure
		if isTemporary(failure) {
			err = failure
		}
	}
	return failures
}

// restoreFilter resets the options of f to those in the map before. It removes f if the map has no entry for it.
func (r *sessionRecord) restoreFilter(f filter, before map[string]subscriptionOptions) {
	if old, ok := before[f.key()]; ok {
		r.setFilter(f, old)
	} else {
		r.deleteFilter(f)
	}
}

// removeFilters removes filters from the stored session, with their consumers.
func (s *session) removeFilters(filters []filter) error {
	var keys []string
	for _, f := range filters {
		keys = f.appendKeys(keys)
	}
	if err := s.deleteConsumers(slices.Clone(keys)); err != nil {
		return err
	}
	for _, f := range filters {
		s.deleteFilter(f)
	}
	return s.saveFilters(keys)
}

// appendKeys appends the keys that f and its parent filter have in a record.
func (f filter) appendKeys(keys []string) []string {
	for _, part := range f.withParentFilter() {
		keys = append(keys, part.key())
	}
	return keys
}

// deleteUnusedConsumers deletes those consumers with the given keys that no filter needs.
func (s *session) deleteUnusedConsumers(keys []string) error {
	return s.deleteConsumers(slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		if f := parseFilterKey(key); f.isParent {
			key = filter{subject: f.subject + ".>", group: f.group}.key()
		}
		o, _ := s.findFilter(key)
		return o.needsConsumer()
	}))
}
