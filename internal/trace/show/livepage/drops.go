package livepage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// DropView is the number of messages of one account that were dropped for one reason, summed over all servers.
type DropView struct {
	Account  string            `json:"account"`
	Reason   string            `json:"reason"` // the reason's name, as in /metrics
	Text     string            `json:"text"`   // explanation; "" for a reason unknown to this version
	Messages int64             `json:"messages"`
	Rate     float64           `json:"rate"` // per second, or -1 if unknown
	Last     []DropExampleView `json:"last"` // recent examples, newest first
}

// DropExampleView is one discarded message, or several that were lost at once.
type DropExampleView struct {
	Time     time.Time `json:"time"`     // by the server's clock
	Subject  string    `json:"subject"`  // "" if it is not known
	Messages int64     `json:"messages"` // number of messages dropped at once; 0 means one
	From     string    `json:"from"`     // the sender, or "" if unknown
	User     string    `json:"user"`     // the sender's user name, or "" if unknown
	To       string    `json:"to"`       // the intended receiver, or "" if unknown
	Server   string    `json:"server"`
	ID       string    `json:"id"`     // its Nats-Msg-Id, or ""
	Stored   string    `json:"stored"` // the subject in the stream if it is a consumer's delivery, or ""
	Key      string    `json:"key"`    // identifies its record in the page's URLs

	record *record
}

// dropsOf sums the dropped messages of all servers by account and reason. The entry with the most recent drop comes
// first.
func dropsOf(all []*server) []DropView {
	type key struct{ account, reason string }
	sums, records := make(map[key]*DropView), make(map[*DropView][]*record)
	for _, s := range all {
		previous := make(map[key]int64)
		for _, l := range s.dropz.previous.Accounts {
			for reason, n := range l.Dropped {
				previous[key{l.ID, reason}] = n
			}
		}
		for _, l := range s.dropz.latest.Accounts {
			counts := make(map[string]int64)
			for reason := range l.Last { // records outlast a restart, and counts do not
				counts[reason] = 0
			}
			maps.Copy(counts, l.Dropped)
			for reason, n := range counts {
				v := sums[key{l.Account, reason}]
				if v == nil {
					v = &DropView{
						Account: tracepage.SanitizeText(l.Account), Reason: tracepage.SanitizeText(reason),
						Text: drops.Explain(reason), Rate: unknown, Last: []DropExampleView{},
					}
					sums[key{l.Account, reason}] = v
				}
				v.Messages += n
				if s.silence == 0 {
					v.Rate = addRates(v.Rate, s.dropz.rate(previous[key{l.ID, reason}], n))
				}
				for _, x := range l.Last[reason] {
					item := drops.Item{Account: l.ID, Entry: drops.Entry{Reason: reason, Record: x}}
					records[v] = append(records[v], &record{item, s.serverIdentity, max(len(x.Subject), len(x.StoredSubject)) >= polledSubjectBytes})
				}
			}
		}
	}
	list := make([]DropView, 0, len(sums))
	for _, v := range sums {
		for _, x := range chooseExamples(records[v]) {
			v.Last = append(v.Last, exampleView(x))
		}
		list = append(list, *v)
	}
	slices.SortFunc(list, func(a, b DropView) int {
		return cmp.Or(b.latest().Compare(a.latest()), compareNames(a.Account, b.Account), cmp.Compare(a.Reason, b.Reason))
	})
	return list
}

// chooseExamples returns the records to show, the newest first. It repeats a subject only to have minShownExamples, so
// that a frequent drop does not hide a rare one.
func chooseExamples(all []*record) (chosen []*record) {
	const minShownExamples = 3
	newestFirst := func(a, b *record) int { return b.Time.Compare(a.Time) }
	slices.SortStableFunc(all, newestFirst)
	var repeats []*record
	for _, x := range all {
		if slices.ContainsFunc(chosen, func(o *record) bool { return o.Subject == x.Subject }) {
			repeats = append(repeats, x)
			continue
		}
		chosen = append(chosen, x)
		if len(chosen) == maxShownExamples {
			break
		}
	}
	chosen = append(chosen, repeats[:min(len(repeats), max(0, minShownExamples-len(chosen)))]...)
	slices.SortStableFunc(chosen, newestFirst)
	return chosen
}

// total returns the number of messages that a server has dropped.
func (z *dropz) total() (sum int64) {
	for _, a := range z.Accounts {
		for _, n := range a.Dropped {
			sum += n
		}
	}
	return sum
}

// latest returns the time of the newest example, or the zero time if there are no examples.
func (v *DropView) latest() time.Time {
	if len(v.Last) == 0 {
		return time.Time{}
	}
	return v.Last[0].Time
}

func exampleView(x *record) DropExampleView {
	v := DropExampleView{
		Time: x.Time, Subject: tracepage.SanitizeText(x.Subject), Messages: x.Messages, From: partyName(x.From), To: partyName(x.To),
		Server: serverName(x.server.Name), ID: tracepage.SanitizeText(x.ID), Stored: tracepage.SanitizeText(x.StoredSubject), Key: x.key(), record: x,
	}
	if x.Consumer != "" && (x.StoredSubject == "" || x.To == nil) {
		v.To = tracepage.SanitizeText(x.Stream + " > " + x.Consumer)
	}
	if x.From != nil {
		v.User = tracepage.SanitizeText(x.From.User)
	}
	return v
}

// partyName returns the display name of a connection or stream, or "" if p is nil.
func partyName(p *drops.Party) string {
	switch {
	case p == nil:
		return ""
	case p.Name == "":
		return tracepage.SanitizeText(fmt.Sprintf("%s %d", p.Kind, p.ID))
	}
	return tracepage.SanitizeText(p.Name)
}
