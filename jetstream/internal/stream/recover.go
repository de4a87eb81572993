package stream

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ResumeAfterRecovery restarts expiry, schedules and delivery after recovery. Call it on the stream's goroutine.
func (s *Stream) ResumeAfterRecovery() {
	s.remover.notifyRemoved() // a new leader has just enforced the limits
	s.ensureScheduleIndex()
	s.remover.resumeRemovals()
	if s.lostMemoryConsumers && s.Config().Retention == api.InterestRetention {
		s.remover.removeConsumedMessages()
	}
	s.removeMessagesOfCleanSessions()
	s.correctFutureTimes()
	s.expirer.catchUp()
	s.scheduler.load()
	for _, c := range s.consumers {
		s.WakeConsumer(c)
	}
	s.resumeSuspension()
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
	defer func() { s.consumerEnv.SavedOutcomes = nil }()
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
	if err := s.recoverLongLivedConsumers(dir, names); err != nil {
		return err
	}
	dir = path.Join(s.Dir, layout.ShortLivedDir)
	names, err = metafile.List(fs, dir)
	if err != nil {
		return err
	}
	for i, stored := range readConsumerFiles(fs, dir, names) {
		n := names[i]
		err := stored.err
		if err == nil && len(stored.metas) > 0 {
			err = s.recoverConsumer(&stored.metas[0])
		}
		if vfs.IsShortage(err) {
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

// recoverLongLivedConsumers opens the consumers in the named files of dir, and takes those offline that cannot be
// opened.
func (s *Stream) recoverLongLivedConsumers(dir string, names []string) error {
	failures := make(map[string]error) // by the name that the consumer's own file has, or would have
	var sharedErr error
	for i, stored := range readConsumerFiles(s.Env.FS, dir, names) {
		isShared := layout.IsSharedFile(names[i])
		switch {
		case stored.err != nil && isShared:
			sharedErr = errors.Join(sharedErr, stored.err)
		case stored.err != nil:
			failures[names[i]] = stored.err
		}
		for j := range stored.metas {
			meta, name := &stored.metas[j], names[i]
			if isShared {
				name = layout.FileName(meta.Name)
			}
			if err := s.recoverConsumer(meta); err != nil {
				failures[name] = err
			}
		}
	}
	if sharedErr != nil {
		s.Env.Log.Errorf("JetStream stream '%s > %s': a file of consumers cannot be read: %v", s.Env.Account.Name(), s.Name, sharedErr)
		for _, name := range s.listConsumersWithoutFile() {
			failures[name] = cmp.Or(failures[name], sharedErr)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		err := failures[name]
		if vfs.IsShortage(err) && s.isReplicated() {
			// Fail instead of taking the consumer offline, so that another replica becomes the leader and serves it.
			return err
		}
		s.Env.Log.Errorf("JetStream consumer '%s > %s > %s' is offline: %v", s.Env.Account.Name(), s.Name, name, err)
		s.offlineReasons[name] = err.Error()
	}
	s.offlineNames.Store(new(slices.Sorted(maps.Keys(s.offlineReasons))))
	return nil
}

// listConsumersWithoutFile returns the file names of the consumers that have a state in the store, but are neither open
// nor short-lived. The consumers of a shared file that cannot be read are among them.
func (s *Stream) listConsumersWithoutFile() (list []string) {
	shortLived, _ := metafile.List(s.Env.FS, path.Join(s.Dir, layout.ShortLivedDir)) // RecoverConsumers reports the error
	slices.Sort(shortLived)
	for _, name := range s.Messages.Consumers() {
		_, isShortLived := slices.BinarySearch(shortLived, layout.FileName(name))
		// The states of sources and schedules have names that no consumer can have.
		if api.ValidName(name) && s.consumers[name] == nil && !isShortLived {
			list = append(list, layout.FileName(name))
		}
	}
	return list
}

// consumerFile is the result of reading a metadata file of consumers.
type consumerFile struct {
	metas []layout.ConsumerMeta
	err   error
}

// minFilesPerReader is the number of files for which readConsumerFiles starts another goroutine.
const minFilesPerReader = 500

// readConsumerFiles reads the named metadata files in dir. It reads many in parallel, because a new leader accepts no
// publish until it has them all.
func readConsumerFiles(fs vfs.FS, dir string, names []string) []consumerFile {
	files := make([]consumerFile, len(names))
	numReaders := min(1+len(names)/minFilesPerReader, runtime.GOMAXPROCS(0))
	read := func(first int) {
		for i := first; i < len(names); i += numReaders {
			files[i].metas, files[i].err = layout.ReadConsumers(fs, dir, names[i])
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

func (s *Stream) recoverConsumer(meta *layout.ConsumerMeta) error {
	if s.consumers[meta.Name] != nil {
		return errors.New("it is in both directories, because an update was not finished")
	}
	c, err := consumer.Open(s, &s.consumerEnv, meta)
	if err != nil {
		return err
	}
	s.remover.forgetRemovedDeliveries(c)
	s.resumeMQTTDeliveries(c)
	return s.registerConsumer(c)
}
