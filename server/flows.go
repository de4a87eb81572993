package server

import (
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/keeper"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/history"
	"github.com/midge-nats/midge/jetstream/api"
)

// Flows returns the flows of all servers, as a system user sees them. It waits up to 2 s for a server that is silent.
// It is for the live page, and not stable.
func (s *Server) Flows(q flows.Query) (*flows.Report, error) { return s.dropFinder.Flows(q) }

// FlowTotals returns the totals of this server's present flows, without the subjects that were published to. It is for
// /metrics, and not stable.
func (s *Server) FlowTotals() []flows.Flow {
	if s.getOpts().MsgTrace.NoFlows {
		return nil
	}
	totals := s.flows.Totals()
	s.broker.NameAccounts(totals)
	return totals
}

func (s *Server) newFlowKeeper() *keeper.Keeper {
	return keeper.New(keeper.Server{
		Name: s.Name(), EndOf: s.broker.History().EndOf, ListErasures: s.broker.History().ListErasures,
		MeterBytes: s.broker.FlowBytes, ListPresent: s.broker.ListPresentFlows,
		MaxAge: func() time.Duration { return s.getOpts().MsgTrace.History.MaxAge },
		HasConsumer: func(account, stream, consumer string) bool {
			acc := s.broker.LookupAccount(account)
			return acc != nil && acc.HasConsumer(stream, consumer)
		},
		IsConnected: func(cid uint64) bool { return s.broker.Conn(cid) != nil },
		ListRules: func(account string) []flows.Path {
			acc := s.broker.LookupAccount(account)
			if acc == nil {
				return nil
			}
			return keeper.ListPaths(acc, nil, "")
		},
		Take: func(add func([]flows.Sample)) ([]flows.Mark, bool) {
			samples, marks := s.broker.FlowCollector().Take()
			add(samples)
			return marks, s.broker.TakeFlows(add)
		},
	})
}

// applyFlows applies trace.flows, and marks the start or reload that has set it.
func (s *Server) applyFlows(opts *Options, markKind string) {
	wake := s.flows.Wake
	if opts.MsgTrace.NoFlows {
		wake = nil
	}
	if !s.broker.FlowCollector().IsOn() { // the figures before this have a gap, as after a kill
		markKind = flows.MarkStart
	}
	s.broker.CountFlows(!opts.MsgTrace.NoFlows)
	s.broker.FlowCollector().Switch(wake)
	s.broker.FlowCollector().Mark(flows.Mark{Kind: markKind})
	s.flows.Collect() // so that the flows of an account that a reload has added begin here
}

// stopFlows saves the step under way. It is called at shutdown, once the connections have closed.
func (s *Server) stopFlows() {
	s.broker.FlowCollector().Mark(flows.Mark{Kind: flows.MarkStop})
	s.flows.Close()
}

// newFlowsFile returns the file of the flows, which is beside the history of failures and may be as large.
func (s *Server) newFlowsFile(opts *Options, disk *history.DiskOptions) *keeper.File {
	store, storeDir := disk.Store, s.effectiveStoreDir(opts)
	return &keeper.File{
		Disk: layout.KeyedFS{FS: store.FS, Cipher: store.Cipher, Key: store.Key, PreviousKey: store.PreviousKey},
		Dir:  func() string { return path.Join(layout.FindStateDir(store.FS, storeDir), layout.FlowsDirName) },
		Room: func() int64 {
			switch {
			case disk.IsNearlyFull():
				return 0
			case disk.Room != nil:
				return min(max(disk.Room()-disk.MaxBytes, minDefaultHistoryBytes), disk.MaxBytes)
			}
			return disk.MaxBytes
		},
		Warn: func(err error) {
			s.log.Warnf("Flows are kept in memory only, until their file can be used: %q", err.Error())
		},
	}
}

// reportFlows returns this server's part of the answer to a query.
func (s *Server) reportFlows(q *flows.Query, pointLength time.Duration, includes func(account string) bool) (*flows.Report, error) {
	opts := s.getOpts()
	if opts.MsgTrace.NoFlows {
		return &flows.Report{NotCounted: []string{s.Name()}, Facts: s.listFacts(q, includes)}, nil
	}
	r, err := s.flows.Report(q, pointLength, includes)
	if err != nil {
		return nil, err
	}
	r.Facts = s.listFacts(q, includes)
	for i := range r.Flows {
		if f := &r.Flows[i]; f.Stream != "" {
			f.Domain = opts.JetStreamDomain
		}
	}
	for i := range r.Marks {
		if m := &r.Marks[i]; m.Kind == flows.MarkLeader {
			m.Domain = opts.JetStreamDomain
		}
	}
	for _, acc := range slices.Collect(s.broker.Accounts()) {
		if q.Detail != nil || !includes(acc.Name()) {
			continue
		}
		var streams []*api.StreamConfig
		if e := s.jetstream.Load(); e != nil {
			streams = e.StreamConfigs(acc.Name())
		}
		r.Paths = append(r.Paths, keeper.ListPaths(acc, streams, opts.JetStreamDomain)...)
	}
	return r, nil
}
