package jetstream

import (
	"cmp"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// createConsumer handles CONSUMER.CREATE and its older form, CONSUMER.DURABLE.CREATE. [J-31]
func createConsumer(r *request, resp *api.ConsumerResponse) *api.Error {
	q, err := api.ParseConsumerCall(r.tokens, r.payload, r.engine.opts.Strict)
	if err != nil {
		return err
	}
	if q.Config.Replicas > 1 && !r.engine.clustered() {
		return api.ErrStreamReplicasNotSupported
	}
	s, err := r.findStream(r.endpoint.streamToken)
	if err != nil {
		return err
	}
	if q.Config.Direct || q.Config.Sourcing {
		if err := r.checkStreamID(s); err != nil {
			return err
		}
	}
	r.call = r.newCreateConsumerCall(s, q, resp)
	return nil
}

// newCreateConsumerCall returns the call that creates or updates a consumer of s.
func (r *request) newCreateConsumerCall(s *stream.Stream, q *api.ConsumerCall, resp *api.ConsumerResponse) *streamCall {
	var made *consumer.Consumer
	var staged *stream.StagedConsumer
	var err *api.Error
	prepared := s.PrepareConsumer(&q.Config)
	run := func() {
		if !s.RequireLeadership() {
			err = errNotExecuted
			return
		}
		defer func() { staged = s.StagedConsumer(q.Name) }()
		had := s.Consumer(q.Name)
		err = r.runOnce(s, func() (hash uint64, err *api.Error) {
			resp.ConsumerInfo, err = r.account.createConsumer(s, q, prepared)
			if err == nil {
				hash = hashConsumer(resp.Name, resp.Created)
				r.deleteReplacedConsumers(s, s.Consumer(q.Name))
			}
			return hash, err
		})
		made = s.Consumer(q.Name)
		if made == had {
			made = nil
		}
		if made == nil || !layout.IsShortLived(made.Config()) {
			s.RequireCommit()
		}
	}
	finish := func(failed error) *api.Error {
		if failed == nil && staged.Err() != nil {
			resp.ConsumerInfo = nil
			return cmp.Or(err, api.ErrConsumerStoreFailed.With(staged.Err()))
		}
		if failed == nil {
			r.account.addClusterInfo(s, resp.ConsumerInfo)
			return err
		}
		if errors.Is(failed, stream.ErrStreamGone) {
			return api.ErrStreamNotFound
		}
		// The commit failed, so the new consumer's state is not on disk. Remove the consumer again.
		if made != nil {
			failed = errors.Join(failed, s.UndoAddConsumer(made))
		}
		return api.ErrConsumerCreate.With(failed)
	}
	return &streamCall{run: run, finish: finish, precedesDeliveries: q.Config.DeliverSubject != ""}
}

// createConsumer creates or updates a consumer, on the stream's goroutine.
func (acc *account) createConsumer(s *stream.Stream, q *api.ConsumerCall, prepared consumer.Preparation) (*api.ConsumerInfo, *api.Error) {
	cfg := &q.Config
	feeding := prepareSourcingConsumer(s, q)
	env := acc.consumerValidationEnv(s)
	if old := s.Consumer(q.Name); old != nil {
		env.Stays = old.Config().InactiveThreshold == 0
	}
	if err := cfg.Prepare(&env, q.Pedantic); err != nil {
		return nil, err
	}
	cfg.Stamp()
	if cfg.Sourcing && cfg.Durable != "" {
		// The consumer must not expire, no matter how long the mirror or source that reads from it is disconnected.
		cfg.InactiveThreshold = 0
	}
	if feeding != nil {
		return resumeSourcingConsumer(s, feeding, cfg)
	}
	if old := s.Consumer(q.Name); old != nil {
		return updateExistingConsumer(s, old, q)
	}
	if why := s.ConsumerOfflineReason(q.Name); why != "" {
		return nil, api.ErrConsumerOfflineReason.With(why)
	}
	if q.Action == api.UpdateOnly {
		return nil, api.ErrConsumerDoesNotExist
	}
	if r := acc.engine.reserve; isOnDisk(s.Config()) && r.isFull() && !r.claimSpace(newConsumerBytes, 0) {
		return nil, api.ErrInsufficientResources
	}
	if err := cmp.Or(acc.checkCanAddConsumer(s, q.Name, cfg), checkUniqueOnWorkQueue(s, nil, cfg)); err != nil {
		return nil, err
	}
	if q.Ephemeral {
		q.Name = s.UnusedConsumerName()
	}
	if t := cfg.PauseUntil; t != nil && (t.IsZero() || store.Nanos(*t) <= s.Now()) {
		cfg.PauseUntil = nil
	}
	c, err := s.AddPreparedConsumer(q.Name, cfg, prepared)
	if err != nil {
		return nil, api.ErrConsumerStoreFailed.With(err)
	}
	acc.publishConsumerElected(s, c)
	c.PublishActionAdvisory("CREATED", "create")
	return c.Info(), nil
}

// consumerValidationEnv returns the limits and the stream configuration against which a stream's consumers are
// validated.
func (acc *account) consumerValidationEnv(s *stream.Stream) api.ConsumerEnv {
	return api.ConsumerEnv{
		Stream: s.Config(), MaxAckPending: acc.MaxAckPending(s.Config()), MaxBatch: acc.engine.limits.Load().MaxRequestBatch,
		MaxSubject: acc.engine.broker.MaxSubjectLen(),
	}
}

// MaxAckPending returns the lower of the server's and the account's limits on max_ack_pending. A result that is not
// positive means no limit. It implements stream.Host.
func (acc *account) MaxAckPending(c *api.StreamConfig) int {
	l, _ := acc.limitsOf(c.Replicas)
	server, account := acc.engine.limits.Load().MaxAckPending, l.MaxAckPending
	if server <= 0 || (account > 0 && account < server) {
		return max(account, 0)
	}
	return server
}

// updateExistingConsumer handles a create request for a consumer that already exists. [jetstream-consumers.md 4]
func updateExistingConsumer(s *stream.Stream, c *consumer.Consumer, q *api.ConsumerCall) (*api.ConsumerInfo, *api.Error) {
	next := q.Config
	next.PauseUntil = c.Config().PauseUntil
	next.Stamp()
	same := c.Config().Equal(&next)
	if q.Action == api.CreateOnly && !same {
		return nil, api.ErrConsumerAlreadyExists
	}
	if !same {
		if err := cmp.Or(api.CheckConsumerUpdate(c.Config(), &next), checkUniqueOnWorkQueue(s, c, &next)); err != nil {
			return nil, err
		}
		if err := s.UpdateConsumer(c, &next); err != nil {
			return nil, err
		}
	}
	return c.Info(), nil
}

// checkCanAddConsumer returns an error if a new or restored consumer cannot be added to the stream. It allows filters
// that overlap on a work queue, because a stream that has such consumers must come back from its backup. [J-50]
func (acc *account) checkCanAddConsumer(s *stream.Stream, name string, cfg *api.ConsumerConfig) *api.Error {
	if !acc.canAddConsumer(s, cfg, s.NumVisibleConsumers()) {
		return api.ErrMaximumConsumersLimit
	}
	if acc.engine.broker.LacksMemoryFor("consumers", s.NumVisibleConsumers() >= manyConsumers) {
		return api.ErrInsufficientResources
	}
	if followsWorkQueueRules(s, cfg) {
		if err := cfg.CheckWorkQueue(nil); err != nil {
			return err
		}
	}
	return api.CheckConsumerNameLength(name)
}

// canAddConsumer reports whether max_consumers allows a consumer with configuration cfg to be added to a stream.
// numExisting is the number of consumers that the stream already has.
func (acc *account) canAddConsumer(s *stream.Stream, cfg *api.ConsumerConfig, numExisting int) bool {
	limit := s.Config().MaxConsumers
	if limit <= 0 {
		account, _ := acc.limitsOf(s.Config().Replicas)
		limit = account.MaxConsumers
	}
	// The MQTT streams are exempt from the default limit. Each persistent MQTT subscription has a consumer, so the
	// limit would cap the number of MQTT devices.
	if limit <= 0 && s.Name != "$MQTT_msgs" && s.Name != "$MQTT_out" {
		limit = acc.engine.limits.Load().DefaultMaxConsumers
	}
	return consumer.IsForMirrorOrSource(cfg) || limit <= 0 || numExisting < limit
}

// followsWorkQueueRules reports whether the rules for work queues apply to a consumer of s with the configuration cfg.
func followsWorkQueueRules(s *stream.Stream, cfg *api.ConsumerConfig) bool {
	return s.Config().Retention == api.WorkQueueRetention && !isDurableSourcing(cfg)
}

// checkUniqueOnWorkQueue returns an error if the configuration cfg would make a consumer of a work queue compete with
// another one for messages. updated is the consumer that gets cfg, or nil for a new one. [J-27] [J-32]
func checkUniqueOnWorkQueue(s *stream.Stream, updated *consumer.Consumer, cfg *api.ConsumerConfig) *api.Error {
	if !followsWorkQueueRules(s, cfg) {
		return nil
	}
	if other := s.FindCompetingConsumer(updated, cfg); other != nil {
		return cfg.CheckWorkQueue([]*api.ConsumerConfig{other.Config()})
	}
	return nil
}

// withConsumer looks up the stream that the request names, and sets the call that passes the named consumer to fn on
// the stream's goroutine. Unless the request is read-only, the response waits until the changes of fn are committed.
func (r *request) withConsumer(fn func(s *stream.Stream, c *consumer.Consumer) *api.Error) *api.Error {
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	name, changes := r.tokens[3], r.endpoint.effect != readsOnly
	use := func() (result uint64, err *api.Error) {
		if c := s.Consumer(name); c != nil {
			err = fn(s, c)
			return r.execution.result, err
		}
		if why := s.ConsumerOfflineReason(name); why != "" {
			return 0, api.ErrConsumerOfflineReason.With(why)
		}
		return 0, api.ErrConsumerNotFound
	}
	run := func() {
		if !s.IsLeader() { // a follower has no open consumers
			err = errNotExecuted
			return
		}
		if !changes {
			_, err = use()
			return
		}
		s.RequireLeadership()
		s.RequireCommit()
		err = r.runOnce(s, use)
	}
	r.call = &streamCall{run: run, finish: func(failed error) *api.Error {
		switch {
		case errors.Is(failed, stream.ErrStreamGone):
			return api.ErrStreamNotFound
		case errors.Is(failed, stream.ErrNotLeader): // even a read may have seen changes that are now rolled back
			return api.ErrClusterNotAvail
		case failed == nil || !changes:
			return err
		}
		return api.ErrInsufficientResources
	}}
	return nil
}

// consumerInfo handles CONSUMER.INFO.
func consumerInfo(r *request, resp *api.ConsumerResponse) *api.Error {
	if !api.Empty(r.payload) {
		return api.ErrNotEmptyRequest
	}
	return r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		resp.ConsumerInfo = c.Info()
		r.account.addClusterInfo(s, resp.ConsumerInfo)
		return nil
	})
}

// deleteConsumer handles CONSUMER.DELETE.
func deleteConsumer(r *request, resp *api.SuccessResponse) *api.Error {
	if !api.Empty(r.payload) {
		return api.ErrNotEmptyRequest
	}
	requester := r.describeRequester()
	err := r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		var err error
		s.AttributeRemovals(requester, func() { err = s.DeleteConsumer(c) })
		if err != nil {
			return api.ErrStreamGeneralError.With(err)
		}
		resp.Success = true
		return nil
	})
	if err == nil {
		r.call.deletedConsumer = r.tokens[3]
	}
	return err
}

// pageRequest is the body of a paged request.
type pageRequest struct {
	Offset int `json:"offset"`
}

// consumerNames handles CONSUMER.NAMES.
func consumerNames(r *request, resp *api.ConsumerNamesResponse) *api.Error {
	resp.Consumers = []string{}
	return r.eachConsumerInPage(&resp.Paged, api.NamesPage, func(_ *stream.Stream, c *consumer.Consumer) { resp.Consumers = append(resp.Consumers, c.Name()) })
}

// consumerList handles CONSUMER.LIST. In a cluster, an unknown stream yields an empty list. [JC-21]
func consumerList(r *request, resp *api.ConsumerListResponse) *api.Error {
	resp.Consumers = []*api.ConsumerInfo{}
	err := r.eachConsumerInPage(&resp.Paged, api.ListPage, func(s *stream.Stream, c *consumer.Consumer) {
		i := c.Info()
		r.account.addClusterInfo(s, i)
		i.Config = c.Config()
		resp.Consumers = append(resp.Consumers, i)
	})
	if err == api.ErrStreamNotFound && r.engine.clustered() && !r.wasStreamClosedMidRequest() {
		resp.Limit, err = api.ListPage, nil
	}
	return err
}

// eachConsumerInPage calls fn for each consumer of the requested page.
func (r *request) eachConsumerInPage(page *api.Paged, size int, fn func(s *stream.Stream, c *consumer.Consumer)) *api.Error {
	var q pageRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	s, err := r.findStream(2)
	if err != nil {
		return err
	}
	failed := s.Inspect(func() {
		if !s.IsLeader() {
			err = api.ErrClusterNotAvail
			return
		}
		for _, c := range s.VisibleConsumersInPage(page, q.Offset, size) {
			fn(s, c)
		}
	})
	if failed != nil {
		return api.ErrStreamNotFound
	}
	return err
}

// pauseConsumer handles CONSUMER.PAUSE. [J-104]
func pauseConsumer(r *request, resp *api.PauseResponse) *api.Error {
	var q api.PauseRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	return r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		if err := c.SetPause(q.Until); err != nil {
			return api.ErrConsumerStoreFailed.With(err)
		}
		resp.Until = q.Until
		resp.Paused = c.Paused()
		if resp.Paused {
			resp.Remaining = c.PauseRemaining()
		}
		return nil
	})
}

// unpinConsumer handles CONSUMER.UNPIN.
func unpinConsumer(r *request, _ *api.SuccessResponse) *api.Error {
	var q api.UnpinRequest
	if err := api.Decode(r.payload, &q, false); err != nil && len(r.payload) > 0 {
		return err
	}
	if q.Group == "" {
		return api.ErrInvalidJSON.With("consumer group not specified")
	}
	if err := api.CheckGroup(q.Group); err != nil {
		return err
	}
	return r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		if !slices.Contains(c.Config().PriorityGroups, q.Group) {
			return api.ErrConsumerInvalidPriorityGroup
		}
		c.Unpin()
		return nil
	})
}

// resetConsumer handles CONSUMER.RESET.
func resetConsumer(r *request, resp *api.ConsumerResetResponse) *api.Error {
	var q api.ResetRequest
	if !api.Empty(r.payload) {
		if err := api.Decode(r.payload, &q, false); err != nil {
			return err
		}
	}
	err := r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		if consumer.IsForMirrorOrSource(c.Config()) {
			if err := r.checkStreamID(s); err != nil {
				return err
			}
		}
		seq, err := resetConsumerTo(r, s, c, q.Seq)
		if err == nil {
			resp.ConsumerInfo = c.Info()
			resp.ResetSeq = seq
			r.execution.result = seq
			r.account.addClusterInfo(s, resp.ConsumerInfo)
		}
		return err
	})
	if err == nil {
		err = r.runCallNow()
	}
	return err
}
