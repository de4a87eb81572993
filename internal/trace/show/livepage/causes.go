package livepage

// This file adds the causes that the streams' leaders report to the consumers of the view. [I-14]

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// causeUnknown is also the cause of a consumer whose server does not report one.
const causeUnknown = api.CauseUnknown

// maxStuckFindings limits the stuck consumers among the findings, so that they do not crowd out the others.
const maxStuckFindings = 10

func (c *ConsumerView) isStuck() bool { return diagnosis.NeedsAttention(c.Cause) }

// rank orders consumers by their cause. It is the same for all that are not stuck.
func (c *ConsumerView) rank() int {
	if !c.isStuck() {
		return len(causeOrder)
	}
	return slices.Index(causeOrder, c.Cause)
}

var causeOrder = api.Causes()

func compareConsumers(a, b ConsumerView) int {
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.backlog(), a.backlog()), compareNames(a.Name, b.Name))
}

// causes returns the latest report of s. It is empty if s has none, or no longer responds.
func (s *server) causes() *api.CauseReport {
	if s.jsz.latest.Causes == nil || s.silence > 0 {
		return new(api.CauseReport)
	}
	return s.jsz.latest.Causes
}

// stuckByStream returns the stuck consumers that s reports, by account and stream.
func (s *server) stuckByStream() map[consumerName][]*api.ConsumerSummary {
	report := s.causes()
	stuck := make(map[consumerName][]*api.ConsumerSummary)
	for i := range report.Stuck {
		c := &report.Stuck[i]
		stream := consumerName{account: c.Account, stream: c.Stream}
		stuck[stream] = append(stuck[stream], &c.ConsumerSummary)
	}
	return stuck
}

// addCauses sets the causes of a stream's consumers, which are keyed by name, and adds the stuck ones that are missing.
// best is the report that mergeReports chose.
func addCauses(consumers map[string]*ConsumerView, best streamReport, reports []streamReport) {
	if s := findNoLeader(best, reports); s != nil {
		for _, c := range consumers {
			c.setDiagnosis(s)
		}
	}
	if !best.isFromLeader() {
		return
	}
	for name, cause := range best.Causes {
		if c := consumers[name]; c != nil {
			c.Cause = sanitizeCause(cause)
		}
	}
	for _, s := range best.stuck {
		if s.Consumer == "" {
			continue
		}
		if consumers[s.Consumer] == nil {
			consumers[s.Consumer] = &ConsumerView{
				Name: tracepage.SanitizeText(s.Consumer), Pending: s.NumPending, Unacked: s.NumAckPending, Redelivered: unknown,
			}
		}
		consumers[s.Consumer].setDiagnosis(s)
	}
}

// findNoLeader returns the diagnosis that a replica reports for a stream without a leader, or nil.
func findNoLeader(best streamReport, reports []streamReport) *api.ConsumerSummary {
	for _, r := range reports {
		if i := slices.IndexFunc(r.stuck, func(c *api.ConsumerSummary) bool { return c.Consumer == "" }); i >= 0 && !best.isFromLeader() {
			return r.stuck[i]
		}
	}
	return nil
}

func (c *ConsumerView) setDiagnosis(s *api.ConsumerSummary) {
	c.Cause = sanitizeCause(s.Cause)
	c.Text = tracepage.SanitizeText(s.Text)
	c.remedy = s.Remedy
}

func sanitizeCause(c api.Cause) api.Cause { return api.Cause(tracepage.SanitizeText(string(c))) }

// countStuck returns the number of consumers that need attention, including those that the servers have not listed.
func countStuck(all []*server) (n int) {
	for _, s := range all {
		for _, a := range s.causes().Accounts {
			for cause, count := range a.Counts {
				if diagnosis.NeedsAttention(cause) {
					n += count
				}
			}
		}
	}
	return n
}

// findUnlistedStreams returns a finding for each stream without a leader that no server lists, as when it could not be
// opened or all its servers are missing. It also counts the streams that are reported by others than their replicas.
func findUnlistedStreams(all []*server, listed []StreamView) (f findings, numOffline int) {
	isListed, isDiagnosed := make(map[consumerName]bool, len(listed)), make(map[consumerName]bool)
	for i := range listed {
		isListed[listed[i].id] = true
		isDiagnosed[listed[i].id] = listed[i].noLeader != nil
	}
	for _, s := range all {
		report := s.causes()
		for i := range report.Stuck {
			c := &report.Stuck[i]
			id := consumerName{account: c.Account, stream: c.Stream, system: s.clusterOrServerName()}
			if c.Consumer != "" || isDiagnosed[id] {
				continue
			}
			numOffline++
			if isListed[id] {
				continue
			}
			isListed[id] = true
			account := c.Account
			if j := slices.IndexFunc(report.Accounts, func(a api.AccountCauses) bool { return a.ID == c.Account }); j >= 0 {
				account = report.Accounts[j].Name
			}
			f.add(true, "servers/"+serverName(s.Name), "Stream "+tracepage.SanitizeText(c.Stream)+" has no leader", tracepage.SanitizeText(account+": "+c.Text))
		}
	}
	return f, numOffline
}

// addStuckConsumers adds the stuck consumers, in the order of their causes and then the largest backlog first. A stream
// without a leader is a finding already.
func (f *findings) addStuckConsumers(v *View) {
	type entry struct {
		*ConsumerView
		stream *StreamView
		turn   int // how many earlier entries have the same cause
	}
	var stuck []entry
	numByCause := make(map[api.Cause]int)
	numOthers := v.NumStuck - v.numOfflineStreams
	for i := range v.Streams {
		s := &v.Streams[i]
		if s.Server == "" {
			if s.noLeader != nil { // otherwise no server has counted them
				numOthers -= len(s.Consumers) + s.More
			}
			continue
		}
		for j := range s.Consumers {
			if c := &s.Consumers[j]; c.isStuck() {
				stuck = append(stuck, entry{ConsumerView: c, stream: s})
			}
		}
	}
	slices.SortStableFunc(stuck, func(a, b entry) int { return cmp.Compare(b.backlog(), a.backlog()) })
	for i, c := range stuck {
		stuck[i].turn = numByCause[c.Cause]
		numByCause[c.Cause]++
	}
	// Take from all causes in turn, so that a frequent cause does not hide a rare one.
	slices.SortFunc(stuck, func(a, b entry) int { return cmp.Or(cmp.Compare(a.turn, b.turn), cmp.Compare(a.rank(), b.rank())) })
	shown := min(len(stuck), maxStuckFindings)
	slices.SortStableFunc(stuck[:shown], func(a, b entry) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, c := range stuck[:shown] {
		verdict := diagnosis.Verdict(&api.ConsumerSummary{Diagnosis: api.Diagnosis{Cause: c.Cause}})
		detail := c.stream.Account + ": " + string(c.Cause)
		if c.Text != "" {
			detail += ": " + c.Text
		}
		*f = append(*f, Finding{Title: fmt.Sprintf("%s > %s %s", c.stream.Name, c.Name, verdict), Detail: detail, Address: c.Address})
	}
	numOthers = max(numOthers, len(stuck)) - shown
	if numOthers > 0 {
		f.add(false, "streams", wording.CountIrregular(numOthers, "more consumer is", "more consumers are")+
			" stuck", "midge explain --all-streams lists all of an account")
	}
}
