package server

// This file gathers this server's facts for the findings, and counts the findings for /metrics. [I-57]

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/trace/judge/findings"
	"github.com/midge-nats/midge/internal/trace/record/notice"
)

// listFacts returns this server's facts for a query, in the accounts that includes accepts.
func (s *Server) listFacts(q *flows.Query, includes func(account string) bool) []flows.Fact {
	if !q.Findings {
		return nil
	}
	opts, isAboutNow := s.getOpts(), q.IsAboutNow(time.Now())
	list := s.broker.FlowCollector().Facts.List(func(account string) time.Time {
		end := s.broker.History().EndOf(account)
		if age := opts.MsgTrace.History.MaxAge; age > 0 && time.Since(end) > age {
			return time.Now().Add(-age)
		}
		return end
	})
	list = slices.DeleteFunc(list, func(x flows.Fact) bool {
		return !includes(x.Account) || !x.IsIn(q) || (isAboutNow && s.isMended(&x))
	})
	if isAboutNow {
		for acc := range s.broker.Accounts() {
			if includes(acc.Name()) {
				list = append(list, notice.ListMissingSubscriptions(acc)...)
			}
		}
	}
	if e := s.jetstream.Load(); e != nil && isAboutNow {
		list = append(list, e.ListFacts(includes)...)
	}
	for i := range list {
		list[i].Server, list[i].Domain = s.Name(), opts.JetStreamDomain
	}
	return list
}

// isMended reports whether x is about pulls for a consumer that exists by now, as it does after an election.
func (s *Server) isMended(x *flows.Fact) bool {
	acc := s.broker.LookupAccount(x.Account)
	return x.Kind == flows.FactMissingConsumer && acc != nil && acc.HasConsumer(x.Stream, x.Consumer)
}

func (s *Server) judge(r *flows.Report) flows.Verdict {
	var expected []findings.Expectation
	for _, e := range s.getOpts().MsgTrace.Expected {
		expected = append(expected, findings.Expectation{
			Account: e.Account, Kind: flows.FindingKind(e.Kind), Subject: e.Subject, Stream: e.Stream, Consumer: e.Consumer,
		})
	}
	nameInFlows := flows.AccountNames(r)
	return findings.Judge(r, expected, func(account string) string {
		if acc := s.broker.LookupAccount(account); acc != nil {
			return acc.DisplayName()
		}
		return nameInFlows(account)
	})
}

// countFindings counts the open findings if this is the one server that does, so that their sum over all is right.
func (s *Server) countFindings() (counts []monitor.FindingCount, err error) {
	if !s.isFirstMidge() {
		return nil, nil
	}
	list, err := s.dropFinder.ListOwnFindings()
	if err != nil {
		s.log.Warnf("The metrics lack the findings: %v", err)
		return nil, err
	}
	byKind := make(map[monitor.FindingCount]int)
	for _, f := range list {
		byKind[monitor.FindingCount{Account: f.Account, AccountName: f.AccountName, Kind: string(f.Kind)}]++
	}
	for x, n := range byKind {
		x.Count = n
		counts = append(counts, x)
	}
	return counts, nil
}

// isFirstMidge reports whether no midge that responds to this server has an earlier name of its cluster, or of its own.
func (s *Server) isFirstMidge() bool {
	var earlier []*core.Conn
	addIfEarlier := func(cluster string, c *core.Conn) {
		if c.PeerIsMidge() && cmp.Or(cmp.Compare(cluster, s.ClusterName()), cmp.Compare(c.Name(), s.Name())) < 0 {
			earlier = append(earlier, c)
		}
	}
	if s.routes != nil {
		for _, c := range s.routes.Peers() {
			addIfEarlier(s.ClusterName(), c.Core())
		}
	}
	if s.gateways != nil {
		for _, c := range s.gateways.Outbound() {
			addIfEarlier(c.DialedCluster(), c.Core())
		}
	}
	return !s.dropFinder.AnyResponds(earlier)
}
