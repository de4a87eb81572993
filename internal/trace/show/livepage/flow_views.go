package livepage

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

const (
	maxShownChanges   = 3
	maxShownInstances = 50
)

// Coverage lists what the figures of a view lack.
type Coverage struct {
	Gaps    []string `json:"gaps"`
	SeesAll bool     `json:"seesAll"` // no client is missing
}

// MapView is the content of the first view.
type MapView struct {
	*flowmap.Map
	Coverage
	Findings []Finding `json:"findings"`
	Changes  []Finding `json:"changes"` // the flows that differ most from the period before
	Accounts []string  `json:"accounts"`
	Timeline Timeline  `json:"timeline"` // of all that clients have sent
}

// FlowDetail is the content of one flow's view.
type FlowDetail struct {
	flowmap.Row
	Coverage
	Findings  []Finding      `json:"findings"`
	Instances []InstanceView `json:"instances"` // with those of its queue group or consumer that have other names
	Timeline  Timeline       `json:"timeline"`
	Subject   string         `json:"subject"`  // "" for a consumer, and for the subjects past a limit
	Consumer  string         `json:"consumer"` // the address of its view, or ""
	Command   string         `json:"command"`  // traces its messages
}

// InstanceView is one connection's part of a flow.
type InstanceView struct {
	summary.Figures
	Name      string `json:"name"`
	Server    string `json:"server"`
	CID       uint64 `json:"cid"`
	StandsOut bool   `json:"standsOut"` // a finding names it
}

// mapOptions returns the options that an address asks for. Their links keep its period.
func (h *viewBroadcaster) mapOptions(r *flowReports, query url.Values) *flowmap.Options {
	link := func(view string, values map[string]string) string {
		values["last"], values["until"] = query.Get("last"), query.Get("until")
		filters := url.Values{}
		for name, value := range values {
			if value != "" {
				filters.Set(name, value)
			}
		}
		return "#/" + view + "?" + filters.Encode()
	}
	return &flowmap.Options{
		Account: query.Get("account"), Filter: strings.TrimSpace(query.Get("q")), Kept: query.Get("kept"),
		Findings: r.verdict.Findings, AccountName: h.latestSnapshot().accountName,
		FilterAddress: func(filter string) string {
			return link("overview", map[string]string{"q": filter, "account": query.Get("account")})
		},
		FlowAddress: func(k flows.Key) string {
			return link("flows", map[string]string{
				"account": k.Account, "role": string(k.Role), map[bool]string{false: "client", true: "user"}[k.ByUser]: k.Client,
				"subject": k.Subject, "queue": k.Queue, "stream": k.Stream, "consumer": k.Consumer,
			})
		},
	}
}

// lookUpMap answers /ui/map. The findings do not follow the filters, so that a filter hides no trouble.
func (h *viewBroadcaster) lookUpMap(_ context.Context, query url.Values) (*MapView, error) {
	r, err := h.reportsOn(query)
	if err != nil {
		return nil, err
	}
	o := h.mapOptions(r, query)
	v := &MapView{Findings: listFindings(&r.verdict, o), Changes: []Finding{}, Accounts: []string{}, Timeline: timelineOf(r.Report, r.Total, r.Marks)}
	v.Coverage = Coverage{summary.Gaps(r.Report), summary.SeesAll(r.Report)}
	v.Map, err = flowmap.Draw(r.Report, o)
	if err != nil {
		return nil, err
	}
	for i := range r.Flows {
		v.Accounts = append(v.Accounts, o.AccountName(r.Flows[i].Account))
	}
	v.Accounts = slices.Compact(v.Accounts)
	for _, c := range r.changes {
		isFound := slices.ContainsFunc(r.verdict.Findings, func(f flows.Finding) bool { return f.Flow == c.Key })
		if c.What != "" && !isFound && !flowmap.IsCall(c.Key) && len(v.Changes) < maxShownChanges {
			row := o.RowOf(&flows.Flow{Key: c.Key}, r.period.last)
			detail := fmt.Sprintf("%s: %s in the %s before.", row.Account, flowmap.DescribeChange(c), wording.Duration(r.period.last))
			v.Changes = append(v.Changes, Finding{
				IsApart: true, Title: row.Client + " " + row.Does + " " + row.Object, Detail: detail, Address: row.Address[len("#/"):],
			})
		}
	}
	return v, nil
}

// lookUpFlow answers /ui/flow. A flow that had no traffic in the period has figures of zero.
func (h *viewBroadcaster) lookUpFlow(_ context.Context, query url.Values) (*FlowDetail, error) {
	r, err := h.reportsOn(query)
	if err != nil {
		return nil, err
	}
	key := flows.Key{
		Account: query.Get("account"), Role: flows.Role(query.Get("role")), Client: cmp.Or(query.Get("client"), query.Get("user")), ByUser: query.Has("user"),
		Subject: query.Get("subject"), Queue: query.Get("queue"), Stream: query.Get("stream"), Consumer: query.Get("consumer"),
	}
	isFolded := slices.ContainsFunc(r.Flows, func(f flows.Flow) bool { return f.Key == key && f.IsFolded })
	detail, err := h.system.Flows(flows.Query{Since: r.Since, Until: r.period.until, Detail: &key, IsFolded: isFolded})
	if err != nil {
		return nil, err
	}
	flow := &flows.Flow{Key: key}
	if len(detail.Flows) > 0 {
		flow = &detail.Flows[0]
	}
	o := h.mapOptions(r, query)
	v := &FlowDetail{
		Row: o.RowOf(flow, detail.Until.Sub(detail.Since)), Findings: []Finding{}, Instances: r.instancesBeside(key),
		Timeline: timelineOf(detail, flow.Series, r.marksOf(key)),
		// The instances are from one report and the charts from the other, and a server may have answered only once.
		Coverage: Coverage{summary.Gaps(r.Report, detail), summary.SeesAll(r.Report) && summary.SeesAll(detail)},
	}
	for _, f := range r.verdict.Findings {
		if sharesWork(f.Flow, key) || slices.Contains(f.Affected, key) {
			v.Findings = append(v.Findings, showFinding(&f, o))
		}
	}
	switch {
	case key.Subject == flows.Other || key.Stream == flows.Other || key.Consumer == flows.Other:
	case key.Role == flows.Consume:
		v.Consumer = consumerName{account: key.Account, stream: key.Stream, consumer: key.Consumer}.address()
		v.Command = tracepage.SanitizeText("midge trace watch " + shell.Quote(subjectOfStream(r.Paths, key)))
	default:
		v.Subject = tracepage.SanitizeText(key.Subject)
		v.Command = tracepage.SanitizeText("midge trace watch " + shell.Quote(key.Subject))
	}
	return v, nil
}

// subjectOfStream returns a subject that leads into the stream of a consumer's flow, or else all subjects.
func subjectOfStream(paths []flows.Path, k flows.Key) string {
	for _, p := range paths {
		if p.To == (flows.Place{Account: k.Account, Stream: k.Stream}) && p.From.Subject != "" {
			return p.From.Subject
		}
	}
	return ">"
}

// sharesWork reports whether two flows are the same, or of one queue group or consumer.
func sharesWork(a, b flows.Key) bool {
	if a.Queue != "" || a.Role == flows.Consume {
		a.Client, a.ByUser = b.Client, b.ByUser
	}
	return a == b
}

// marksOf returns the marks of the servers, of the clients that share the work of a flow, and of its streams.
func (r *flowReports) marksOf(key flows.Key) []flows.Mark {
	clients := map[string]bool{key.Client: true}
	for i := range r.Flows {
		if sharesWork(r.Flows[i].Key, key) {
			clients[r.Flows[i].Client] = true
		}
	}
	streams := map[flows.Key]bool{{Account: key.Account, Stream: key.Stream}: true}
	for _, line := range r.Lines {
		if line.From == key || line.To == key {
			streams[line.From], streams[line.To] = true, true
		}
	}
	return slices.DeleteFunc(slices.Clone(r.Marks), func(m flows.Mark) bool {
		switch m.Kind {
		case flows.MarkLeader:
			return !streams[flows.Key{Account: m.Account, Stream: m.Name}]
		case flows.MarkAppeared, flows.MarkVanished:
			return m.Account != key.Account || !clients[m.Name]
		}
		return false
	})
}

// instancesBeside returns the connections that share the work of a flow: those that stand out, and then by name.
func (r *flowReports) instancesBeside(key flows.Key) []InstanceView {
	list := []InstanceView{}
	span := r.Until.Sub(r.Since)
	for i := range r.Flows {
		f := &r.Flows[i]
		if !sharesWork(f.Key, key) {
			continue
		}
		for _, part := range f.Instances {
			isNamed := func(o flows.Finding) bool {
				return o.Flow == f.Key && o.Instance != nil && *o.Instance == part.Instance
			}
			list = append(list, InstanceView{
				Figures: summary.FiguresOf(part.Counts, span), Name: tracepage.SanitizeText(cmp.Or(part.Name, f.Client)),
				Server: serverName(part.Server), CID: part.CID, StandsOut: slices.ContainsFunc(r.verdict.Findings, isNamed),
			})
		}
	}
	rank := map[bool]int{true: 0, false: 1}
	slices.SortFunc(list, func(a, b InstanceView) int {
		byName := cmp.Or(compareNames(a.Name, b.Name), compareNames(a.Server, b.Server), cmp.Compare(a.CID, b.CID))
		return cmp.Or(cmp.Compare(rank[a.StandsOut], rank[b.StandsOut]), byName)
	})
	return list[:min(len(list), maxShownInstances)]
}
