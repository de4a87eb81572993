package jetstream

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A restore that finds no space checks again for between one and three times spaceTimeout. Replicas of a
// stream that was just deleted are removed meanwhile. Restores that compete for the space give up at different
// times, so that one of them gets it.
const (
	spaceTimeout = 250 * time.Millisecond
	restorePoll  = 20 * time.Millisecond
)

// restoreLimits applies the limits of publishes and of new consumers to the contents of an archive. It
// implements migrate.Limits.
type restoreLimits struct {
	account *account
	stream  *stream.Stream

	// unreplicated is this restore's part of account.unreplicated, in bytes.
	unreplicated int64
	// elsewhere is the account's usage on other servers, nil until it has been requested. Their periodic
	// reports are up to a second old, and a restore can store any amount in that time.
	elsewhere *rpc.UsageByTier
}

// AdmitBytes implements migrate.Limits.
func (l *restoreLimits) AdmitBytes(size int64) error {
	acc, c := l.account, l.stream.Config()
	others := int64(l.stream.Messages.State().Bytes) * int64(c.Replicas-1)
	acc.unreplicated.Add(c, others-l.unreplicated)
	l.unreplicated = others

	err := acc.checkStorage(c, size, l.notHere)
	if err == nil {
		return nil
	}
	if !acc.engine.clustered() && acc.uploads.Load() == 1 {
		return err
	}
	for deadline := time.Now().Add(spaceTimeout + rand.N(2*spaceTimeout)); time.Now().Before(deadline) && acc.pause(restorePoll); {
		l.elsewhere = nil
		if err = acc.checkStorage(c, size, l.notHere); err == nil {
			return nil
		}
	}
	return err
}

// notHere returns the account's bytes in a tier that are on other servers, or will be.
func (l *restoreLimits) notHere(tier int) int64 {
	if l.elsewhere == nil {
		l.elsewhere = new(l.account.usageElsewhere())
	}
	kind, stored := l.stream.Config().Storage, l.elsewhere[tier].Storage
	if kind == api.MemoryStorage {
		stored = l.elsewhere[tier].Memory
	}
	return int64(stored) + l.account.unreplicated.Here(tier).Of(kind)
}

// admitTotal returns an error if the complete stream exceeds a limit, with what the other servers
// have now.
func (l *restoreLimits) admitTotal() error {
	if l.stream.Messages.State().Bytes == 0 {
		return nil
	}
	l.elsewhere = nil
	return l.AdmitBytes(0)
}

// release stops counting the replicas in advance.
func (l *restoreLimits) release() { l.account.unreplicated.Add(l.stream.Config(), -l.unreplicated) }

// PrepareConsumer implements migrate.Limits.
func (l *restoreLimits) PrepareConsumer(cfg *api.ConsumerConfig, others int) error {
	env := l.account.consumerEnv(l.stream)
	if cfg.Replicas > env.Stream.Replicas || cfg.Replicas > 0 && env.Stream.Retention != api.LimitsRetention {
		cfg.Replicas = 0 // the stream may be restored with other replicas than it had
	}
	stays := cfg.InactiveThreshold == 0
	if err := cfg.Prepare(&env, false); err != nil {
		return err
	}
	if stays { // a default would delete a consumer that had none
		cfg.InactiveThreshold = 0
	}
	if !l.account.admitsAnotherConsumer(l.stream, cfg, others) {
		return api.ErrMaximumConsumersLimit
	}
	return nil
}

// AdmitConsumer implements migrate.Limits.
func (l *restoreLimits) AdmitConsumer(name string, cfg *api.ConsumerConfig) error {
	if l.stream.Consumer(name) != nil {
		return api.ErrConsumerAlreadyExists
	}
	if err := l.account.admitConsumer(l.stream, name, cfg); err != nil {
		return err
	}
	return nil
}

// pause waits for d, and reports whether the account still has JetStream.
func (acc *account) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-acc.quit:
		return false
	}
}
