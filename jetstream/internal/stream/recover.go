package stream

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ResumeAfterRecovery restarts expiry, schedules and delivery after recovery. Call it on the stream's goroutine.
func (s *Stream) ResumeAfterRecovery() {
	if s.lostMemoryConsumers && s.Config().Retention == api.InterestRetention {
		s.removeConsumed()
	}
	s.expireMessages()
	s.recoverSchedules()
	for _, c := range s.consumers {
		s.WakeConsumer(c)
	}
}

// maxDamageLogged is the maximum number of damaged regions of a stream that are logged individually.
const maxDamageLogged = 20

// logRecovery logs the damage and the incomplete writes that the store found when it was opened. [J-66]
func (s *Stream) logRecovery(r file.Recovery) {
	log, name := s.Env.Log, fmt.Sprintf("JetStream stream '%s > %s'", s.Env.Account.Name(), s.Name)
	for i, d := range r.Damage {
		if i == maxDamageLogged {
			log.Errorf("%s: %d more regions are damaged", name, len(r.Damage)-i)
			break
		}
		log.Errorf("%s: %v", name, d)
	}
	if t := r.Torn; t != nil {
		log.Noticef("%s: a write was not finished, its %d bytes at offset %d of %s are left out", name, t.Bytes, t.Offset, t.File)
	}
	if r.Skipped > 0 {
		log.Warnf("%s: %d sequences are left out, because messages that were acknowledged may have had them", name, r.Skipped)
	}
}

// RecoverConsumers opens the consumers that are on disk.
func (s *Stream) RecoverConsumers() error {
	if s.Dir == "" {
		return nil
	}
	if err := s.shortLived.Flush(); err != nil {
		return err
	}
	fs, dir := s.Env.FS, path.Join(s.Dir, layout.ConsumersDir)
	names, err := metafile.List(fs, dir)
	if err != nil {
		return err
	}
	s.clock.UpdateTimelines()
	for i, stored := range readConsumerFiles(fs, dir, names) {
		n := names[i]
		if err := s.recoverConsumer(stored); vfs.IsShortage(err) && s.isReplicated() {
			// Fail instead of taking the consumer offline, so that another replica becomes the leader and serves it.
			return err
		} else if err != nil {
			s.Env.Log.Errorf("JetStream consumer '%s > %s > %s' is offline: %v", s.Env.Account.Name(), s.Name, n, err)
			s.offlineReasons[n] = err.Error()
		}
	}
	s.offlineNames.Store(new(slices.Sorted(maps.Keys(s.offlineReasons))))
	dir = path.Join(s.Dir, layout.ShortLivedDir)
	if names, err = metafile.List(fs, dir); err != nil {
		return err
	}
	for i, stored := range readConsumerFiles(fs, dir, names) {
		n := names[i]
		if err := s.recoverConsumer(stored); vfs.IsShortage(err) {
			return err
		} else if err != nil {
			// The consumer is lost. If its state was in memory, ResumeAfterRecovery later removes the messages that
			// only this consumer needed. If instead its file was lost in a power failure, all messages are kept.
			s.lostMemoryConsumers = s.lostMemoryConsumers || errors.Is(err, layout.ErrInMemory)
			s.Env.Log.Debugf("JetStream consumer '%s > %s > %s' is gone: %v", s.Env.Account.Name(), s.Name, n, err)
			if err := metafile.Remove(fs, dir, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// consumerFile is the result of reading a consumer's metadata file.
type consumerFile struct {
	meta *layout.ConsumerMeta
	err  error
}

// minFilesPerReader is the number of files for which readConsumerFiles starts another goroutine.
const minFilesPerReader = 500

// readConsumerFiles reads the named metadata files in dir. It reads many in parallel, because a new leader accepts no publish
// until it has them all.
func readConsumerFiles(fs vfs.FS, dir string, names []string) []consumerFile {
	files := make([]consumerFile, len(names))
	numReaders := min(1+len(names)/minFilesPerReader, runtime.GOMAXPROCS(0))
	read := func(first int) {
		for i := first; i < len(names); i += numReaders {
			files[i].meta, files[i].err = layout.ReadConsumer(fs, dir, names[i])
		}
	}
	var readers group.Group
	for first := 1; first < numReaders; first++ {
		readers.Go("read consumers", func() { read(first) })
	}
	read(0)
	readers.Wait()
	return files
}

func (s *Stream) recoverConsumer(stored consumerFile) error {
	meta := stored.meta
	if stored.err != nil {
		return stored.err
	}
	if s.consumers[meta.Name] != nil {
		return errors.New("it is in both directories, because an update was not finished")
	}
	c, err := consumer.Open(s, &s.consumerEnv, meta)
	if err != nil {
		return err
	}
	return s.registerConsumer(c)
}
