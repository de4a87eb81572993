package memory

import "github.com/midge-nats/midge/jetstream/store"

// consumer is the state of one consumer. Only the stream goroutine uses it.
type consumer struct {
	name  string
	state store.ConsumerState
}

// Consumer implements store.Stream.
func (s *Store) Consumer(name string) (store.Consumer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, store.ErrClosed
	}
	c := s.consumers.Get(name)
	if c == nil {
		c = &consumer{name: name}
		s.consumers.Put(name, c)
	}
	return c, nil
}

// RemoveConsumer implements store.Stream.
func (s *Store) RemoveConsumer(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.consumers.Get(name) == nil {
		return store.ErrConsumer
	}
	s.consumers.Delete(name)
	return nil
}

// NumConsumers implements store.IncrementalStream.
func (s *Store) NumConsumers() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.consumers.NumConsumers()
}

// HasConsumer implements store.IncrementalStream.
func (s *Store) HasConsumer(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.consumers.HasConsumer(name)
}

// Name implements store.Consumer.
func (c *consumer) Name() string { return c.name }

// State implements store.Consumer.
func (c *consumer) State() *store.ConsumerState { return &c.state }

// Deliver implements store.Consumer.
func (c *consumer) Deliver(d store.Delivery, noAck bool) { c.state.Deliver(d, noAck) }

// Ack implements store.Consumer.
func (c *consumer) Ack(streamSeq uint64, all bool) bool { return c.state.Ack(streamSeq, all) }

// GiveUp implements store.Consumer.
func (c *consumer) GiveUp(streamSeq uint64, keep bool) bool { return c.state.GiveUp(streamSeq, keep) }

// Reset implements store.Consumer.
func (c *consumer) Reset(n store.ConsumerState) { c.state.Reset(n) }

// ChangeMarks implements store.MarkingConsumer.
func (c *consumer) ChangeMarks(ch store.MarkChange) { c.state.ChangeMarks(&ch) }

// NewConsumer returns a consumer state that is kept only in memory, regardless of the storage type of its stream.
func NewConsumer(name string) store.Consumer { return &consumer{name: name} }
