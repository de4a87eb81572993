package jetstream

import (
	"cmp"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// The limits of one /jsz page.
const (
	maxReportedStuck    = 200 // consumers
	maxReportedProblems = 20  // of each kind, so that a frequent kind does not hide a rare one
)

var unopenedStream = diagnosis.Leaderless{OfflineReason: "the stream could not be opened"}

// reportCauses diagnoses the consumers of the streams that this server leads. [I-14]
func (e *Engine) reportCauses(accounts []*account, addsProblems bool) *api.CauseReport {
	report, stuck := new(api.CauseReport), stuckList{byCause: make(map[api.Cause][]api.StuckConsumer)}
	numByKind := make(map[api.NoteKind]int)
	for _, acc := range accounts {
		counts, numProblems := make(map[api.Cause]int), 0
		addProblems := func(streamName, consumerName string, notes []api.Note) {
			for _, n := range notes {
				if !n.Problem {
					continue
				}
				numProblems++
				numByKind[n.Kind]++
				if numByKind[n.Kind] > maxReportedProblems {
					report.NumUnlistedProblems++
					continue
				}
				report.Problems = append(report.Problems, api.ProblemNote{Account: acc.name, Stream: streamName, Consumer: consumerName, Note: n})
			}
		}
		add := func(c api.ConsumerSummary) {
			counts[c.Cause]++
			if c.Cause != api.CauseHealthy {
				stuck.add(api.StuckConsumer{Account: acc.name, ConsumerSummary: c})
			}
			if addsProblems && !diagnosis.NeedsAttention(c.Cause) {
				addProblems(c.Stream, c.Consumer, c.Notes)
			}
		}
		for _, name := range acc.listOfflineStreams() { // each counts once, because its consumers are unknown
			add(api.ConsumerSummary{Stream: name, Diagnosis: unopenedStream.Diagnose()})
		}
		for _, s := range acc.sortedStreams() {
			if !acc.isStreamLeader(s) {
				if l, ok := acc.findLeaderless(s); ok && acc.replica(s).NumConsumersIfFollower() > 0 {
					counts[api.CauseNoLeader] += acc.replica(s).NumConsumersIfFollower()
					stuck.add(api.StuckConsumer{Account: acc.name, ConsumerSummary: api.ConsumerSummary{Stream: s.Name, Diagnosis: l.Diagnose()}})
				}
				continue
			}
			if addsProblems {
				addProblems(s.Name, "", noteIntake(s))
			}
			for _, name := range s.OfflineConsumers() {
				add(summarizeOffline(s.Name, name))
			}
			if s.NumVisibleConsumers() > 0 {
				// The error can be ignored: the stream has another leader now, or is gone.
				_ = s.EachConsumerFacts("", disclosure.Operator(), func(f *diagnosis.Facts) bool {
					add(diagnosis.Diagnose(f))
					return true
				})
			}
		}
		if len(counts) > 0 || numProblems > 0 {
			report.Accounts = append(report.Accounts, api.AccountCauses{Name: acc.core.DisplayName(), ID: acc.name, Counts: counts, NumProblems: numProblems})
		}
	}
	e.addStreamsOfMissingServers(report, &stuck)
	report.Stuck = stuck.takeInTurn()
	report.NumUnlisted = stuck.total - len(report.Stuck)
	return report
}

// addStreamsOfMissingServers adds the streams that have no server left to report them. Each counts once, because its
// consumers are unknown.
func (e *Engine) addStreamsOfMissingServers(report *api.CauseReport, stuck *stuckList) {
	all := e.findStreamsOfMissingServers()
	byName := func(a, b meta.Key) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream))
	}
	for _, k := range slices.SortedFunc(maps.Keys(all), byName) {
		i := slices.IndexFunc(report.Accounts, func(a api.AccountCauses) bool { return a.ID == k.Account })
		if i < 0 {
			entry := api.AccountCauses{Name: k.Account, ID: k.Account, Counts: make(map[api.Cause]int)}
			if acc := e.broker.LookupAccount(k.Account); acc != nil {
				entry.Name = acc.DisplayName()
			}
			i = len(report.Accounts)
			report.Accounts = append(report.Accounts, entry)
		}
		report.Accounts[i].Counts[api.CauseNoLeader]++
		stuck.add(api.StuckConsumer{Account: k.Account, ConsumerSummary: api.ConsumerSummary{Stream: k.Stream, Diagnosis: all[k].Diagnose()}})
	}
}

// findStreamsOfMissingServers returns the streams that have no server left, if this is the one that reports them.
func (e *Engine) findStreamsOfMissingServers() map[meta.Key]diagnosis.Leaderless {
	ce := e.cluster.Load()
	if ce == nil || !ce.reportsForMissingServers() {
		return nil
	}
	found := make(map[meta.Key]diagnosis.Leaderless)
	for k, a := range ce.assignments.All() {
		if a.IsLive() && len(ce.listMissing(a.Members)) == len(a.Members) {
			found[k] = diagnosis.Leaderless{Servers: len(a.Members), Missing: slices.Sorted(slices.Values(a.Members))}
		}
	}
	return found
}

// reportsForMissingServers is true on one server, so that the sum over all is right: the meta leader or, if there is
// none, the first by name.
func (ce *clusterEngine) reportsForMissingServers() bool {
	st := ce.node.State()
	if st.Leader != "" {
		return st.Leads
	}
	for _, peer := range st.Present {
		if peer.Server < ce.engine.opts.ServerName {
			return false
		}
	}
	return true
}

// noteIntake returns the notes about what keeps messages out of a stream. No other note about a stream can be a
// problem. [I-15]
func noteIntake(s *stream.Stream) []api.Note {
	var facts *diagnosis.StreamFacts
	var sources []diagnosis.SourceFacts
	if s.Inspect(func() { facts, sources = s.RefusalFacts(disclosure.Operator()), s.SourceFacts() }) != nil {
		return nil // the stream was closed meanwhile
	}
	return append(diagnosis.NoteSources(diagnoseSources(s, sources, disclosure.Operator())), diagnosis.NoteStream(facts, true)...)
}

// stuckList collects the candidates for the list of stuck consumers.
type stuckList struct {
	byCause map[api.Cause][]api.StuckConsumer
	total   int
}

func (l *stuckList) add(c api.StuckConsumer) {
	l.total++
	if len(l.byCause[c.Cause]) < maxReportedStuck {
		l.byCause[c.Cause] = append(l.byCause[c.Cause], c)
	}
}

// takeInTurn returns at most maxReportedStuck consumers, in the order of their causes. It takes them from all causes in
// turn, so that a frequent cause does not hide a rare one.
func (l *stuckList) takeInTurn() (list []api.StuckConsumer) {
	causes := api.Causes()
	shares := make(map[api.Cause]int)
	room := maxReportedStuck
	for turn := range maxReportedStuck {
		for _, cause := range causes {
			if room > 0 && turn < len(l.byCause[cause]) {
				shares[cause]++
				room--
			}
		}
	}
	for _, cause := range causes {
		list = append(list, l.byCause[cause][:shares[cause]]...)
	}
	return list
}

// findLeaderless describes a stream without a leader. It reports false if there is one, or if another replica reports
// the stream, so that the sum over all servers is right.
func (acc *account) findLeaderless(s *stream.Stream) (l diagnosis.Leaderless, ok bool) {
	rep, a := acc.replica(s), acc.assignment(s.Name)
	if rep == nil || !a.IsLive() {
		return l, false
	}
	l = acc.describeLeaderless(s.Name)
	if leader := rep.Leadership().Leader; leader != "" && !slices.Contains(l.Missing, leader) {
		return l, false
	}
	first := slices.IndexFunc(a.Members, func(server string) bool { return !slices.Contains(l.Missing, server) })
	return l, first >= 0 && a.Members[first] == acc.engine.opts.ServerName
}

// explainForOperator explains one consumer with its pending messages. It returns nil unless this server leads its
// stream.
func (e *Engine) explainForOperator(o api.JszOptions) *api.ConsumerExplanation {
	acc := e.account(o.Account)
	if acc == nil {
		return nil
	}
	s := acc.stream(o.ExplainStream)
	if s == nil {
		return nil
	}
	x, _ := buildExplanation(s, o.ExplainConsumer, disclosure.Operator()) // each error means that the consumer is not served here
	return x
}
