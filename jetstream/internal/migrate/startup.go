package migrate

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
)

// StartupMigrator migrates the streams of a nats-server at startup, before the server serves any stream.
type StartupMigrator struct {
	broker   *core.Broker
	options  Options
	progress atomic.Pointer[string]              // progress text; nil while no migration is running
	problems atomic.Pointer[[]api.HealthProblem] // streams that were not migrated
	outdated sync.Map                            // natsstore.Ref to the error that says why its copy must not be served

	clusterOnce sync.Once          // guards the lazy initialization of the fields below
	cluster     *natsstore.Cluster // the nats-server cluster that the server belonged to, or nil
	clusterErr  error
}

// NewStartupMigrator returns the startup migration of a server.
func NewStartupMigrator(b *core.Broker, o Options) *StartupMigrator {
	return &StartupMigrator{broker: b, options: o}
}

// Progress returns a description of the migration's progress, or "" if no migration is running.
func (s *StartupMigrator) Progress() string {
	if text := s.progress.Load(); text != nil {
		return *text
	}
	return ""
}

// HealthProblems returns the streams that are not migrated, and why.
func (s *StartupMigrator) HealthProblems() []api.HealthProblem {
	if left := s.problems.Load(); left != nil {
		return *left
	}
	return nil
}

// CheckCopy returns an error with a remedy if Run has found that midge's stream lacks changes of its original.
func (s *StartupMigrator) CheckCopy(account, stream string) error {
	why, _ := s.outdated.Load(natsstore.Ref{Account: account, Name: stream})
	err, _ := why.(error)
	return err
}

// Run migrates all streams and logs the result for each. It returns early if stop is closed, because the server is
// stopping, or if standBy is closed, because the server has become a standby. It reports whether the migration ran to
// its end.
func (s *StartupMigrator) Run(stop, standBy <-chan struct{}) bool {
	log, logged := s.broker.Log(), time.Time{}
	o := s.options
	o.Stop, o.standBy = stop, standBy
	o.Progress = func(text string) {
		text = "JetStream is " + text
		if s.progress.Swap(&text) == nil {
			log.Noticef("JetStream has found streams of a nats-server and is migrating them; the originals stay as they are")
		}
		if time.Since(logged) > logInterval {
			logged = time.Now()
			log.Noticef("%s", text)
		}
	}
	list, err := Import(o)
	s.outdated.Clear()
	s.progress.Store(nil)
	stopped := false
	var left []api.HealthProblem
	if err != nil {
		text := fmt.Sprintf("migrating the streams of a nats-server: %v", err)
		log.Errorf("JetStream: %s", text)
		left = append(left, api.HealthProblem{Type: "JETSTREAM", Text: text, Notice: true})
	}
	var taken []Result
	for i := range list {
		r := &list[i]
		s.logResult(r)
		if r.Done && !r.Before {
			taken = append(taken, *r)
		}
		if errors.Is(r.Err, errCopyOutdated) {
			s.outdated.Store(natsstore.Ref{Account: r.Account, Name: r.Stream}, r.Err)
		}
		if r.Err != nil {
			left = append(left, api.HealthProblem{
				Type: "STREAM", Account: r.Account, Stream: r.Stream, Text: fmt.Sprintf("stream of a nats-server that is not migrated: %v", r.Err),
				Notice: true,
			})
		}
		stopped = stopped || errors.Is(r.Err, errStopped)
	}
	s.problems.Store(&left)
	if len(taken) > 0 {
		s.broker.Go("jetstream originals", func() { s.watchNATSStoreForChanges(taken, stop) })
	}
	return !stopped
}

// firstCheckDelay is how long watchNATSStoreForChanges waits before its first check. The delay doubles after each
// check, and the checks end when it reaches maxCheckDelay.
const (
	firstCheckDelay = 15 * time.Second
	maxCheckDelay   = time.Hour
)

// watchNATSStoreForChanges periodically checks whether a nats-server is still writing to the files that were migrated.
// If so, it logs an error and reports a health problem. The check before the migration can miss a running nats-server:
// it sees none on another host, and none on macOS.
func (s *StartupMigrator) watchNATSStoreForChanges(taken []Result, stop <-chan struct{}) {
	root, _ := s.options.natsStoreDir()
	for wait := firstCheckDelay; wait < maxCheckDelay && len(taken) > 0; wait *= 2 {
		select {
		case <-stop:
			return
		case <-time.After(wait):
		}
		taken = slices.DeleteFunc(taken, func(r Result) bool {
			ref := natsstore.Ref{Account: r.Account, Name: r.Stream}
			if now, err := takeFingerprints(root, ref); err != nil || now == r.original || natsstore.NewestBlock(root, ref) == "" {
				return false
			}
			text := "a nats-server still writes to the original of this stream, and midge does not have that: stop that server"
			s.broker.Log().Errorf("JetStream stream '%s > %s': %s", r.Account, r.Stream, text)
			left := append(slices.Clone(s.HealthProblems()), api.HealthProblem{Type: "STREAM", Account: r.Account, Stream: r.Stream, Text: text, Notice: true})
			s.problems.Store(&left)
			return true
		})
	}
}

// logInterval is how often progress is logged.
const logInterval = 5 * time.Second

// logResult logs the result for one stream.
func (s *StartupMigrator) logResult(r *Result) {
	log := s.broker.Log()
	switch {
	case errors.Is(r.Err, errStopped):
		log.Noticef("JetStream stream '%s > %s' of nats-server: %v", r.Account, r.Stream, r.Err)
	case r.Err != nil:
		log.Errorf("JetStream stream '%s > %s' of nats-server stays where it is and is not served: %v. \"midge store import %s --dry-run\" says more",
			r.Account, r.Stream, r.Err, s.options.Dir)
	case !r.Before:
		log.Noticef(
			"JetStream stream '%s > %s' was migrated from nats-server: %d messages, %d consumers. The original stays; what is written from now on is only here",
			r.Account, r.Stream, r.Messages, r.Consumers)
	}
	for _, n := range r.Notes {
		log.Warnf("JetStream stream '%s > %s' of nats-server: %s", r.Account, r.Stream, n)
	}
}
