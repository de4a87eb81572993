package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/history"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/trace"
)

// maxWatchedResultBytes is the size to which the result of a standing watch is cut for the history.
const maxWatchedResultBytes = 16 << 10

// The size of the history on disk, unless the options set one. It is smaller if it would be more than a share of
// max_file_store. [I-32]
const (
	defaultHistoryBytes    = 8 << 20
	minDefaultHistoryBytes = 16 << 10
	defaultHistoryShare    = 16 // one part in this many
)

// historyDiskSettings are the options with which the history's store is opened. They are zero if there is none.
type historyDiskSettings struct {
	dir, cipher, key, previousKey string
	maxBytes                      int64
	maxAge                        time.Duration
	isDefault                     bool
}

// newDropFinder returns the service that searches the histories of all servers. [I-23]
func (s *Server) newDropFinder() *history.Finder {
	return history.NewFinder(history.Server{
		Broker: s.broker, Name: s.Name(), Flows: s.reportFlows, Judge: s.judge, SweepFlows: s.flows.Sweep,
		UnreachableHubs: func(account string) []drops.Gap { return listGaps("the hub at ", s.leafnodes.UnreachableHubs(account)) },
		Settings: func() history.Settings {
			opts := s.getOpts()
			return history.Settings{
				HasJetStream: opts.JetStream, JetStreamDomain: opts.JetStreamDomain,
				TraceDomain: cmp.Or(s.traceDomain(), s.ClusterName(), s.Name()), MaxPayload: int(opts.MaxPayload),
			}
		},
		Routes: func() (links []*core.Conn, unreachable []drops.Gap) {
			if s.routes == nil {
				return nil, nil
			}
			for _, c := range s.routes.Peers() {
				links = append(links, c.Core())
			}
			return links, listGaps("the route to ", s.routes.UnreachableRoutes())
		},
		Gateways: func() (links []*core.Conn, unreachable []drops.Gap) {
			if s.gateways == nil {
				return nil, nil
			}
			for _, c := range s.gateways.Outbound() {
				links = append(links, c.Core())
			}
			return links, listGaps("the cluster ", s.gateways.UnreachableClusters())
		},
	})
}

// startHistory applies trace.history at startup, and reads what the history holds on disk. It follows chooseStoreDir.
func (s *Server) startHistory() error {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	s.hasHistoryStarted = true
	opts := s.getOpts() // a reload may have replaced those that Start began with
	defer s.applyFlows(opts, flows.MarkStart)
	defer s.endHistoriesOfUnknown(opts)
	err := s.applyHistoryLocked(opts, true)
	// Another server may have taken the directory since chooseStoreDir found it free.
	for n := 0; !hasStoreDir(opts) && errors.Is(err, vfs.ErrLocked) && n < maxNumberedStoreDirs; n++ {
		if err := s.switchToOwnStoreDir(opts); err != nil {
			return err
		}
		err = s.applyHistoryLocked(opts, true)
	}
	return err
}

// endHistoriesOfMissing ends the histories of the accounts that are configured in opts, and not in other. [I-35]
func (s *Server) endHistoriesOfMissing(opts, other *Options) {
	kept := map[string]bool{core.GlobalAccount: true, other.SystemAccount: true}
	for _, a := range other.Accounts {
		kept[a.Name] = true
	}
	for _, a := range opts.Accounts {
		if !kept[a.Name] {
			s.broker.EndHistory(a.Name, time.Now())
		}
	}
}

// endHistoriesOfUnknown ends the histories of the accounts that were removed from the configuration while the server
// was down.
func (s *Server) endHistoriesOfUnknown(opts *Options) {
	if hasOperators(opts) { // accounts are loaded on demand, and a new one has a new key
		return
	}
	for _, name := range append(s.broker.History().Accounts(), s.flows.Accounts()...) {
		if name != "" && s.broker.LookupAccount(name) == nil {
			s.broker.EndHistory(name, time.Now())
		}
	}
}

// reloadHistoryLocked applies trace.history at a reload. Before startHistory, the directory is not chosen yet, and
// opening the store would keep its records from being restored. The caller holds reloadMu.
func (s *Server) reloadHistoryLocked(opts *Options) error {
	if !s.hasHistoryStarted {
		return nil
	}
	return s.applyHistoryLocked(opts, false)
}

// applyHistoryLocked applies trace.history. The caller holds reloadMu. [I-31] [I-32]
func (s *Server) applyHistoryLocked(opts *Options, isStarting bool) error {
	o, h := opts.MsgTrace.History, s.broker.History()
	h.SetLimits(int(cmp.Or(o.MaxMemory, drops.DefaultMaxBytes)), o.MaxAge)
	next, err := s.chooseHistoryDisk(opts)
	if err != nil {
		return err
	}
	if s.historySettings != nil && next == *s.historySettings {
		return nil
	}
	// JetStream checks the disks when it starts. So does a starting server whose options ask for the history.
	areDisksChecked := opts.JetStream || (isStarting && !next.isDefault)
	if next.dir != "" && !areDisksChecked {
		err := s.checkStoreDisks(opts)
		if err != nil && !next.isDefault {
			return fmt.Errorf("trace.history: %w", err)
		}
		if err != nil {
			s.log.Warnf("The history of failures is kept in memory only: %v", err)
			next = historyDiskSettings{}
		}
	}
	s.closeHistoryLocked()
	if next.dir == "" {
		return nil
	}
	disk := history.DiskOptions{Store: file.Options{Dir: next.dir}, MaxBytes: next.maxBytes, MaxAge: next.maxAge, Started: s.ready}
	disk.IsInMemory = func(account, stream string) bool {
		e := s.jetstream.Load()
		return e != nil && e.IsMemoryStream(account, stream)
	}
	if next.isDefault {
		disk.IsOptional, disk.Room = true, s.findRoomForHistory
	}
	disk.Store.Cipher, disk.Store.Key, disk.Store.PreviousKey = storeKeys(opts)
	disk.Store.FS, disk.FreeBytes = findDisk(next.dir)
	if s.simulatedDisk != nil {
		disk.Store.FS, disk.FreeBytes = s.simulatedDisk, nil
	}
	if s.isInSandbox() {
		disk.Store.FS = vfs.NoSyncFS{}
	}
	d, err := history.OpenDisk(h, disk, isStarting, s.log)
	if err != nil {
		return err
	}
	s.historyDisk, s.historySettings = d, &next
	s.flows.SetFile(s.newFlowsFile(opts, &disk), isStarting)
	if !opts.JetStream {
		s.startDiskRecord()
	}
	return nil
}

// chooseHistoryDisk returns the settings of the history's store. Only a history that the options ask for can cause an
// error.
func (s *Server) chooseHistoryDisk(opts *Options) (none historyDiskSettings, _ error) {
	o := opts.MsgTrace.History
	next := historyDiskSettings{
		cipher: opts.JetStreamCipher, key: opts.JetStreamKey, previousKey: opts.JetStreamOldKey,
		maxBytes: cmp.Or(o.MaxBytes, conf.DefaultHistoryMaxBytes), maxAge: o.MaxAge, isDefault: !o.IsOnDisk(),
	}
	switch {
	case s.isStopping(), next.isDefault && !s.keepsDefaultHistory(opts):
		return none, nil
	case s.isMemoryOnly(opts):
		return none, errors.New("trace.history needs a directory, and the default one cannot be made: set store_dir or -sd")
	case next.isDefault && opts.JetStreamMaxStore > 0:
		next.maxBytes = min(max(opts.JetStreamMaxStore/defaultHistoryShare, minDefaultHistoryBytes), defaultHistoryBytes)
	case next.isDefault:
		next.maxBytes = defaultHistoryBytes
	}
	var err error
	next.dir, err = layout.FindPart(s.storeDisk(opts), s.effectiveStoreDir(opts), layout.HistoryPart)
	switch {
	case err == nil:
		return next, nil
	case next.isDefault:
		s.log.Warnf("The history of failures is kept in memory only: %v", err)
		return none, nil
	}
	return none, fmt.Errorf("trace.history: %w", err)
}

// keepsDefaultHistory reports whether the server has a store directory that it may use for the history, and will find
// again. The default directory is shared by all programs that embed a server, so only the command uses that.
func (s *Server) keepsDefaultHistory(opts *Options) bool {
	if opts.MsgTrace.History.MemoryOnly || opts.HasNoFileStore() || s.simulatedDisk != nil || s.isMemoryOnly(opts) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return opts.StoreDir != "" && s.tempStoreDir == ""
}

// findRoomForHistory returns how many bytes the default history may take. It counts towards max_file_store by giving
// way to the streams, which therefore keep all of that size to reserve and to fill.
func (s *Server) findRoomForHistory() int64 {
	if e := s.jetstream.Load(); e != nil {
		return e.UnusedStoreBytes()
	}
	return defaultHistoryBytes
}

// stopHistory closes the history's store. It is called at shutdown, once no more messages can be dropped.
func (s *Server) stopHistory() {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	s.stopFlows()
	s.closeHistoryLocked()
}

func (s *Server) closeHistoryLocked() {
	if s.historyDisk != nil {
		s.flows.SetFile(nil, false)
		s.historyDisk.Close()
	}
	s.historyDisk, s.historySettings = nil, nil
}

// keepWatched adds the result of a standing watch to the history. [I-30]
func (s *Server) keepWatched(r *watch.Result) {
	x, kept := drops.Record{Time: r.Time.UTC(), Subject: r.Subject}, *r
	kept.Traces = make([]json.RawMessage, 0, len(r.Traces))
	for i, text := range r.Traces {
		text, header := removeUsersHeaders(text)
		kept.AddTrace(text)
		if i > 0 {
			continue
		}
		for name, values := range header {
			if len(values) == 0 {
				continue
			}
			switch {
			case name == drops.IDHeader:
				x.ID = values[0]
			case strings.EqualFold(name, trace.TraceparentHeader):
				x.SetTraceparent(values[0])
			}
		}
	}
	result, err := kept.Encode(maxWatchedResultBytes)
	if err != nil {
		s.log.Errorf("Encode the result of a watch: %v", err)
		return
	}
	s.broker.History().KeepWatched(r.Account, x, result)
}

// removeUsersHeaders returns a trace message with only the headers that the history keeps, and those headers. It
// returns nil if text is no trace message.
func removeUsersHeaders(text []byte) (_ []byte, header map[string][]string) {
	var message, request map[string]json.RawMessage
	if json.Unmarshal(text, &message) != nil || json.Unmarshal(message["request"], &request) != nil {
		return nil, nil
	}
	if request["header"] == nil {
		return text, nil
	}
	if json.Unmarshal(request["header"], &header) != nil {
		return nil, nil
	}
	maps.DeleteFunc(header, func(name string, _ []string) bool { return !disclosure.IsKeptHeader(name) })
	// What was decoded from JSON can be encoded.
	request["header"], _ = json.Marshal(header)
	message["request"], _ = json.Marshal(request)
	text, _ = json.Marshal(message)
	return text, header
}
