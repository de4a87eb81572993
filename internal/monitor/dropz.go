package monitor

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Dropz is the response of /dropz, which reports the messages that the server has discarded. The page is a midge
// extension.
type Dropz struct {
	ID       string         `json:"server_id"`
	Now      time.Time      `json:"now"`
	Accounts []AccountDrops `json:"accounts"`
	// Found is the result of a search. Accounts is then empty.
	Found *drops.Found `json:"found,omitempty"`
	// Note is set if the page has only counts, and says where to get records.
	Note string `json:"note,omitempty"`
}

// AccountDrops reports the discarded messages of one account.
type AccountDrops struct {
	Account string           `json:"acc"`
	Name    string           `json:"name"`    // the account's display name
	Dropped map[string]int64 `json:"dropped"` // message count by reason
	// Last holds a few records of each reason, oldest first; see drops.Last.
	Last map[string][]drops.Record `json:"last"`
	// LeftOut counts the discarded messages that the history lacks.
	LeftOut drops.Omissions `json:"left_out,omitzero"`
}

// DropzOptions are the parameters of /dropz. Any but Account makes it a search of the history. [I-30] [I-34]
type DropzOptions struct {
	Account string `json:"acc"` // empty selects all accounts
	drops.Query
	// Watched selects the results of standing watches instead of drops.
	Watched bool `json:"watched,omitempty"`
}

// IsSearch reports whether o asks for a search.
func (o *DropzOptions) IsSearch() bool { return o.Watched || o.Query != drops.Query{} }

// The limits of a search.
const (
	maxSearchTime  = time.Second
	maxSearchBytes = 1 << 20
	// searchHeadroom is the part of max_payload that is left for the rest of the response, in bytes.
	searchHeadroom = 1 << 10
)

func (m *Monitor) dropzPage(q *queryParser) (any, int, error) {
	o := DropzOptions{Account: q.text("acc"), Watched: q.bool("watched"), Query: drops.Query{
		ID: q.text("id"), TraceID: q.text("trace_id"), Subject: q.text("subject"), Stream: q.text("stream"), Seq: uint64(max(q.int("seq"), 0)),
		Since: q.time("since"), Until: q.time("until"), Limit: q.int("limit"), Absence: q.bool("absence"),
	}}
	if q.err != nil {
		return nil, 0, q.err
	}
	if o.IsSearch() && !q.showsRecords {
		return nil, http.StatusForbidden, errOnlyCounts
	}
	z, err := m.Dropz(o)
	if err == nil && !q.showsRecords {
		z.removeRecords()
	}
	return z, 0, err
}

// onlyCountsNote says how to get the records that a page leaves out.
const onlyCountsNote = "The monitoring port has no login, so it shows records only if the live page is enabled (ui: true), and not to other websites. " +
	"Use midge find, or $SYS.REQ.SERVER.PING.DROPZ as a system user."

var errOnlyCounts = errors.New(onlyCountsNote)

// removeRecords leaves only the counts.
func (z *Dropz) removeRecords() {
	z.Note = onlyCountsNote
	for i := range z.Accounts {
		clear(z.Accounts[i].Last)
	}
}

// time returns the named parameter, a time in the format of RFC 3339, or the zero time if it is absent.
func (q *queryParser) time(name string) (t time.Time) {
	if s := q.text(name); s != "" {
		q.recordError("time", name, t.UnmarshalText([]byte(s)))
	}
	return t
}

// Dropz returns the accounts with discarded messages, or the result of a search. It fails if the options are invalid.
func (m *Monitor) Dropz(o DropzOptions) (*Dropz, error) {
	z := &Dropz{ID: m.Info().ServerID, Now: time.Now().UTC(), Accounts: []AccountDrops{}}
	var selected []string
	var system string // the name of the system account, under which the drops without an account are shown
	if acc := m.SystemAccount(); acc != nil {
		system = acc.Name()
	}
	if o.Account != "" {
		selected = []string{o.Account}
		if o.Account == system {
			selected = append(selected, "")
		}
	}
	if o.IsSearch() {
		if err := o.Normalize(); err != nil {
			return nil, err
		}
		z.Found = m.searchHistory(drops.Search{Query: o.Query, Accounts: selected, Watched: o.Watched, Deadline: time.Now().Add(maxSearchTime)})
		return z, nil
	}
	items := make(map[string][]*drops.Item)
	for _, x := range m.Broker.History().Items(selected...) {
		name := cmp.Or(x.Account, system)
		items[name] = append(items[name], x)
	}
	for acc := range m.Broker.Accounts() {
		if o.Account != "" && o.Account != acc.Name() {
			continue
		}
		a := AccountDrops{Account: acc.Name(), Name: acc.DisplayName(), Dropped: m.countDropped(acc), Last: drops.Last(items[acc.Name()])}
		if len(a.Dropped)+len(a.Last) == 0 {
			continue
		}
		if a.Dropped == nil { // the records are from before a restart
			a.Dropped = map[string]int64{}
		}
		m.Broker.History().AddOmissionsTo(&a.LeftOut, acc.Name(), acc.Drops())
		if acc.Name() == system {
			m.Broker.History().AddOmissionsTo(&a.LeftOut, "", m.Broker.Drops())
		}
		z.Accounts = append(z.Accounts, a)
	}
	slices.SortFunc(z.Accounts, func(a, b AccountDrops) int { return cmp.Compare(a.Account, b.Account) })
	return z, nil
}

// searchHistory returns as many of the matching items as fit into a message.
func (m *Monitor) searchHistory(s drops.Search) *drops.Found {
	if s.Absence {
		return m.findSubscriber(s)
	}
	f := m.Broker.History().Search(s)
	room := min(int(m.Options().MaxPayload), maxSearchBytes) - searchHeadroom
	for i, x := range f.Items {
		text, err := json.Marshal(x)
		room -= len(text) + len(",")
		if err != nil || room < 0 {
			f.Items, f.More = f.Items[:i], true
			break
		}
	}
	return &f
}

// findSubscriber returns the subscriber that a message has missed. Without an account it finds none. [I-56]
func (m *Monitor) findSubscriber(s drops.Search) *drops.Found {
	f := &drops.Found{Items: []*drops.Item{}}
	if len(s.Accounts) == 0 {
		return f
	}
	f.Subscriber = m.Broker.History().FindSubscriber(s.Accounts[0], s.Subject, s.AbsenceTime())
	if f.Subscriber != nil {
		f.Subscriber.IsLinkUp = m.Broker.HasLinkOf(m.Broker.LookupAccount(s.Accounts[0]), f.Subscriber)
	}
	return f
}

// countDropped returns the number of an account's discarded messages by reason; the result may be nil if there are
// none. Messages that were lost when a link to another server closed have no known account, so they are counted under
// the system account.
func (m *Monitor) countDropped(acc *core.Account) map[string]int64 {
	l, system := acc.Drops(), acc == m.SystemAccount()
	if l == nil && !system {
		return nil
	}
	counts := make(map[string]int64)
	if l != nil {
		l.AddCountsTo(counts)
	}
	if system {
		m.Broker.Drops().AddCountsTo(counts)
	}
	return counts
}
