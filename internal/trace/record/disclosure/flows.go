package disclosure

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// allConnectionsRequest tells a system user the clients and subscriptions of all accounts.
const allConnectionsRequest = "$SYS.REQ.SERVER.PING.CONNZ"

// MaySeeAllFlows reports whether a viewer in the system account counts as the operator.
func (v *Viewer) MaySeeAllFlows() bool { return v.Requests.MayPublish([]byte(allConnectionsRequest)) }

// MayAskForFlows is like MayAsk.
func (v *Viewer) MayAskForFlows(domain string) bool {
	inDomain := Viewer{Requests: v.Requests, Domain: domain}
	return inDomain.mayRequest(domain, flows.Request)
}

// FilterFlows removes from r what the viewer may not see. The totals stay, because they are only counts.
func (v *Viewer) FilterFlows(r *flows.Report, q *flows.Query) {
	asker := v.asAsker()
	hidesName := func(name string, byUser bool) bool { return byUser && asker.ShowUser(name) != name }
	maySeeStream := func(domain, name string) bool { return name == "" || v.mayRequest(domain, "STREAM.INFO."+name) }
	for i := range r.Flows {
		f := &r.Flows[i]
		f.Interest = slices.DeleteFunc(f.Interest, func(x flows.Interest) bool { return !maySeeStream(cmp.Or(f.Domain, v.Domain), x.Stream) })
	}
	isWithheld := false
	r.Flows = slices.DeleteFunc(r.Flows, func(f flows.Flow) bool {
		if f.IsOfStream() {
			return f.Stream == flows.Other || !maySeeStream(f.Domain, f.Stream)
		}
		isConsumerHidden := f.Stream != "" && f.Stream != flows.Other && !v.mayRequest(f.Domain, "CONSUMER.INFO."+f.Stream+"."+f.Consumer)
		isHidden := isConsumerHidden || (f.Subject != flows.Other && !v.maySeePattern(f.Subject))
		staysInDomain := !v.IsRestricted && strings.HasPrefix(f.Subject, "$") // as JetStream's do on a leafnode connection
		isWithheld = isWithheld || (isHidden && !staysInDomain)
		return isHidden
	})
	hideClients(r, q, func(f *flows.Flow) bool {
		hidesInstance := func(x flows.InstanceCounts) bool { return x.CID != 0 && hidesName(x.Name, f.ByUser) }
		mayBeHidden := v.IsRestricted && f.Key == f.RestOfClient()
		return mayBeHidden || hidesName(f.Client, f.ByUser) || slices.ContainsFunc(f.Instances, hidesInstance)
	})
	shownClients := make(map[flows.Key]bool)
	for i := range r.Flows {
		f := &r.Flows[i]
		shownClients[flows.Key{Account: f.Account, Client: f.Client, ByUser: f.ByUser}] = true
	}
	r.Paths = slices.DeleteFunc(r.Paths, func(p flows.Path) bool {
		maySee := func(x flows.Place) bool { return v.maySeePattern(x.Subject) && maySeeStream(p.Domain, x.Stream) }
		return !maySee(p.From) || !maySee(p.To)
	})
	r.Marks = slices.DeleteFunc(r.Marks, func(m flows.Mark) bool {
		if m.Kind == flows.MarkLeader {
			return !maySeeStream(m.Domain, m.Name)
		}
		isShown := m.Name == "" || shownClients[flows.Key{Account: m.Account, Client: m.Name, ByUser: m.ByUser}]
		return hidesName(m.Name, m.ByUser) || (!isShown && (v.IsRestricted || isWithheld))
	})
	isWithheld = v.filterFacts(r) || isWithheld
	if q.Detail != nil { // or the answer would confirm a guessed flow
		isWithheld = v.IsRestricted
	}
	r.Restricted = r.Restricted || isWithheld
}

// filterFacts applies the rules for flows and drops to the facts of r, and reports whether it has removed any.
func (v *Viewer) filterFacts(r *flows.Report) (isWithheld bool) {
	asker, shown := v.asAsker(), r.Facts[:0]
	for _, x := range r.Facts {
		request := "STREAM.INFO." + x.Stream
		if x.Consumer != "" {
			request = "CONSUMER.INFO." + x.Stream + "." + x.Consumer
		}
		isDenial := x.Kind == flows.FactDeniedPublish || x.Kind == flows.FactDeniedSubscribe
		isHidden := (x.Stream != "" && !v.mayRequest(x.Domain, request)) || (x.IsOfOthers() && !v.mayRequest(x.Domain, "STREAM.LIST"))
		if isHidden || (isDenial && asker.ShowUser(x.User) != x.User) {
			isWithheld = true
			continue
		}
		if x.Subject != "" && !v.maySeePattern(x.Subject) {
			x.Subject = ""
		}
		x.User = asker.ShowUser(x.User)
		if x.Stream != "" && (v.IsRestricted || !asker.MayListUsers || !v.mayRequest(x.Domain, "STREAM.MSG.GET."+x.Stream)) {
			x.Text, x.Remedy = "", ""
		}
		shown = append(shown, x)
	}
	r.Facts = shown
	return isWithheld
}

// maySeePattern reports whether MaySeeSubject holds for all that s matches. s may have been cut by the limit of flows.
func (v *Viewer) maySeePattern(s string) bool {
	carried, _ := reserved.Carried([]byte(s))
	isWhole := func(pattern string) bool { return pattern == "" || v.MayReceiveAll(pattern) }
	return len(s) < flows.MaxTextBytes && v.MaySeeSubject(s) && isWhole(s) && isWhole(string(carried))
}

// HideTopologyInFlows removes from r the servers, clients and rules of an opaque tracing domain. [D-7]
func HideTopologyInFlows(r *flows.Report, q *flows.Query, domain string) {
	hideClients(r, q, func(*flows.Flow) bool { return true })
	r.Paths = slices.DeleteFunc(r.Paths, func(p flows.Path) bool { return p.From.Stream == "" && p.To.Stream == "" })
	r.Marks, r.Restricted = nil, true
	r.Facts = slices.DeleteFunc(r.Facts, func(x flows.Fact) bool { return x.Stream == "" })
	for i := range r.Facts {
		x := &r.Facts[i]
		x.Client, x.User = "", ""
		x.Server = ""
		x.Text, x.Remedy = "", ""
	}
	if len(r.Servers) > 0 {
		r.Servers = []string{domain}
	}
	for _, names := range []*[]string{&r.Unanswered, &r.NotCounted} {
		if len(*names) > 0 {
			*names = []string{"a part of " + domain}
		}
	}
}

// hideClients counts some flows for flows.Other in place of their clients. The one flow of a Detail is removed instead,
// or the answer would confirm a guessed name.
func hideClients(r *flows.Report, q *flows.Query, isHidden func(*flows.Flow) bool) {
	var sum flows.Sum
	for i := range r.Flows {
		f := &r.Flows[i]
		if isHidden(f) {
			f.Client, f.ByUser = flows.Other, false
			f.Instances = nil
		}
		if q.Detail == nil || f.Key == *q.Detail {
			sum.AddFlow(f)
		}
	}
	r.Flows = sum.Report().Flows
}
