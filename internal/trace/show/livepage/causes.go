package livepage

// This file adds the causes that the streams' leaders report to the consumers of the view. [I-14]

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// causeUnknown is also the cause of a consumer whose server does not report one.
const causeUnknown = api.CauseUnknown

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

// findUnlistedStreams returns the streams without a leader that no server lists, as when they could not be opened or
// all their servers are missing.
func findUnlistedStreams(all []*server, listed []StreamView) (list []Finding) {
	isListed := make(map[consumerName]bool, len(listed))
	for i := range listed {
		isListed[listed[i].id] = true
	}
	for _, s := range all {
		report := s.causes()
		for i := range report.Stuck {
			c := &report.Stuck[i]
			id := consumerName{account: c.Account, stream: c.Stream, system: s.clusterOrServerName()}
			if c.Consumer != "" || isListed[id] {
				continue
			}
			isListed[id] = true
			account := c.Account
			if j := slices.IndexFunc(report.Accounts, func(a api.AccountCauses) bool { return a.ID == c.Account }); j >= 0 {
				account = report.Accounts[j].Name
			}
			list = append(list, Finding{
				Title: "Stream " + tracepage.SanitizeText(c.Stream) + " has no leader", Detail: tracepage.SanitizeText(account + ": " + c.Text),
			})
		}
	}
	return list
}
