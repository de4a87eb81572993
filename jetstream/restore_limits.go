package jetstream

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// When a restore exceeds a storage limit, it retries the check for a while, because the replicas of a deleted stream
// may be about to free their space. The retry period is random, from one to three times restoreSpaceTimeout. Competing
// restores therefore give up one after another, and one of them gets the space. It has to poll, because other servers
// do not announce that they have freed space.
const (
	restoreSpaceTimeout = 250 * time.Millisecond
	restorePollInterval = 20 * time.Millisecond
)

// restoreLimits checks the contents of a backup archive. It applies the same limits as for publishing a message or
// creating a consumer. It implements migrate.RestoreLimits.
type restoreLimits struct {
	account *account
	stream  *stream.Stream

	// pendingReplicaBytes is the space that the restored stream's replicas will need on other servers. It is included
	// in account.pendingReplicaBytes while the restore runs.
	pendingReplicaBytes int64
	// remoteUsage is the account's usage on other servers, or nil if it has not been requested yet. The servers'
	// periodic usage reports are not used: they are up to a second old, and a restore can store any amount in that
	// time.
	remoteUsage *rpc.UsageByTier
}

// AdmitBytes implements migrate.RestoreLimits.
func (l *restoreLimits) AdmitBytes(size int64) error {
	acc, c := l.account, l.stream.Config()
	others := int64(l.stream.Messages.State().Bytes) * int64(c.Replicas-1)
	acc.pendingReplicaBytes.Add(c, others-l.pendingReplicaBytes)
	l.pendingReplicaBytes = others

	err := acc.checkStorageWithRemoteUsage(c, size, l.bytesOnOtherServers)
	if err == nil {
		return nil
	}
	if !acc.engine.clustered() && acc.numRestores.Load() == 1 {
		return err
	}
	for deadline := time.Now().Add(restoreSpaceTimeout + rand.N(2*restoreSpaceTimeout)); time.Now().Before(deadline) && acc.sleep(restorePollInterval); {
		l.remoteUsage = nil
		err = acc.checkStorageWithRemoteUsage(c, size, l.bytesOnOtherServers)
		if err == nil {
			return nil
		}
	}
	return err
}

// bytesOnOtherServers returns the account's usage of a tier on other servers, in bytes. The result includes the data
// that running restores have yet to replicate to those servers.
func (l *restoreLimits) bytesOnOtherServers(tier int) int64 {
	if l.remoteUsage == nil {
		others, _ := l.account.fetchRemoteUsage()
		l.remoteUsage = &others
	}
	kind, stored := l.stream.Config().Storage, l.remoteUsage[tier].Storage
	if kind == api.MemoryStorage {
		stored = l.remoteUsage[tier].Memory
	}
	return int64(stored) + l.account.pendingReplicaBytes.BytesInTier(tier).ForStorage(kind)
}

// checkFinalSize returns an error if the fully restored stream exceeds a limit. It requests the current usage from the
// other servers again for this check.
func (l *restoreLimits) checkFinalSize() error {
	if l.stream.Messages.State().Bytes == 0 {
		return nil
	}
	l.remoteUsage = nil
	return l.AdmitBytes(0)
}

// release gives up the space that this restore has reserved in the account for the stream's replicas on other servers.
func (l *restoreLimits) release() {
	l.account.pendingReplicaBytes.Add(l.stream.Config(), -l.pendingReplicaBytes)
}

// PrepareConsumer implements migrate.RestoreLimits.
func (l *restoreLimits) PrepareConsumer(cfg *api.ConsumerConfig, others int) error {
	env := l.account.consumerValidationEnv(l.stream)
	if cfg.Replicas > env.Stream.Replicas || (cfg.Replicas > 0 && env.Stream.Retention != api.LimitsRetention) {
		// The stream may be restored with a different replica count than it had, so let the consumer inherit it.
		cfg.Replicas = 0
	}
	stays := cfg.InactiveThreshold == 0
	if err := cfg.Prepare(&env, false); err != nil {
		return err
	}
	// The consumer was saved without an inactive threshold. Remove the default that Prepare has set, or the consumer
	// would eventually be deleted.
	if stays {
		cfg.InactiveThreshold = 0
	}
	if !l.account.canAddConsumer(l.stream, cfg, others) {
		return api.ErrMaximumConsumersLimit
	}
	return nil
}

// AdmitConsumer implements migrate.RestoreLimits.
func (l *restoreLimits) AdmitConsumer(name string, cfg *api.ConsumerConfig) error {
	if l.stream.Consumer(name) != nil {
		return api.ErrConsumerAlreadyExists
	}
	if err := l.account.checkCanAddConsumer(l.stream, name, cfg); err != nil {
		return err
	}
	return nil
}

// sleep sleeps for d and returns true. It returns false early if JetStream stops for the account.
func (acc *account) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-acc.quit:
		return false
	}
}
