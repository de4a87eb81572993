package explain

// This file names the rules of routes and leafnode connections. [I-1]

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// LinkEnd is this server's end of a link.
type LinkEnd struct {
	Kind   trace.Kind
	Peer   string               // the other server's name
	Rules  access.LinkRules     // empty for a gateway
	User   string               // the user that the other server has connected as, if any
	Remote *conf.RemoteLeafOpts // the remote that this server has dialed, if any
	// Admits reports whether a message from a leafnode connection may have the subject, as sent or after a mapping.
	Admits func(subject string, isMapped bool) bool

	IsSpoke     bool // the other server is the hub
	IsIsolated  bool // the other server is not told of the subscriptions of leafnodes
	IsOneOfMany bool // the account has further leafnode connections
}

// Link is a way to another server that a message takes, or would take if that server had announced interest.
type Link struct {
	End      *LinkEnd `json:"-"`
	ServerID string   `json:"server_id"`
	Server   string   `json:"server"`
	// Receiver describes the link. It is listed if the receivers behind the link are unknown.
	Receiver    Receiver `json:"receiver"`
	HasInterest bool     `json:"has_interest,omitempty"`
	// Patterns are the subjects of the link's matching subscriptions. A gateway has none.
	Patterns []string `json:"-"`
	// IsIfChosen is set if the link gets the message only when a queue group chooses it.
	IsIfChosen bool `json:"if_chosen,omitempty"`
	// Hub is set for a link to a hub. It is the same on all servers of a cluster that connect one account to one hub
	// cluster.
	Hub string `json:"hub,omitempty"`
	// IsBarred is set if the message comes from a route, and is therefore not sent to that hub. [L-11]
	IsBarred bool `json:"barred,omitempty"`
	// Refusal is the trace.NotDelivered reason for which the server would not send the message in spite of interest.
	Refusal  string    `json:"-"`
	Obstacle *Obstacle `json:"obstacle,omitempty"`
	// QueueObstacle is a rule that denies the subject to a queue group, on a link that carries the message.
	QueueObstacle *Obstacle `json:"queue_obstacle,omitempty"`
	Arrival       Arrival   `json:"arrival"`

	share *share // the messages that take the link; nil for the link of another server
}

// Obstacle is a rule that stops a message on one of its ways.
type Obstacle struct {
	Rule Rule `json:"rule"`
	Step
	// Remedy is set if the usual remedy for Rule does not apply.
	Remedy string `json:"remedy,omitempty"`
	// IsPeers is set if the rule is configured at the other end of a link, where its position is known.
	IsPeers bool `json:"is_peers,omitempty"`
	// IsRoutine is set for a rule that stops most subjects, such as the allow list of one leafnode among several. It
	// explains nothing unless a subscriber is known behind it.
	IsRoutine bool `json:"is_routine,omitempty"`
	// NamesSubject is set for an entry of a deny list that was written for subjects like this one, and not for all.
	NamesSubject bool `json:"names_subject,omitempty"`

	isUntold bool // see Receiver.IsUntold
}

// nameServer returns the words for a server in a sentence.
func nameServer(name string) string {
	if name == "" {
		return "this server"
	}
	return fmt.Sprintf("server %q", link.ShortName(name))
}

// addLink records a link that the message could take, with the rule that keeps it from doing so.
func (k *deliveryWalk) addLink(l Link) {
	w, subj := k.model, l.Arrival.Subject
	l.Arrival.Size, l.Arrival.Unsent = k.result.Size, !l.HasInterest || l.Refusal != "" || l.IsBarred
	if p := w.options.Cluster.Permissions; l.End.Kind == trace.Route && p != nil && p.Subscribe != nil {
		l.Arrival.ExportAt = firstValidPos(p.Subscribe.AllowPos, p.Subscribe.DenyPos).String()
	}
	if r := l.End.Remote; r != nil && r.RequestIsolation {
		l.Arrival.IsolationAt = w.options.RemotePos(r, "request_isolation").String()
	}
	if r := l.End.Remote; r != nil && r.Hub {
		l.Arrival.HubAt = w.options.RemotePos(r, "hub").String()
	}
	l.Arrival.IsIsolated = l.End.IsIsolated && k.comesFromLeafnode(&l)
	switch rule := findSendRule(l.End.Rules.Send, subj); {
	case l.Arrival.IsIsolated:
		l.Obstacle = w.newIsolationObstacle(l.End, "", w.Server, l.Server)
		l.Obstacle.IsRoutine = true
	case !l.Arrival.Unsent:
		if rule != nil {
			l.QueueObstacle = w.newObstacle(l.End, rule, subj, false)
		}
	case l.Refusal == trace.NotDeliveredTooLarge:
		text := fmt.Sprintf("it cannot go from %s to %s: %s", nameServer(w.Server), nameServer(l.Server), drops.LinkLimit.Describe())
		l.Obstacle = &Obstacle{Rule: ByLimit, Step: Step{Text: text}, Remedy: drops.LinkLimit.Remedy()}
	case rule == nil && l.Refusal != "":
		l.Obstacle = &Obstacle{Rule: ByLink, Step: Step{Text: "the permissions of the link to " + nameServer(l.Server) + " deny the subject"}}
	case rule == nil:
	case rule.Option != access.JetStreamDomain || l.HasInterest || (rule.PeerHasJetStream && !rule.HasJetStream):
		l.Obstacle = w.newObstacle(l.End, rule, subj, false)
	case rule.PeerHasJetStream: // the message is more likely meant for this server's streams
		k.addNote(w.newObstacle(l.End, rule, subj, false).Step)
		return
	default:
		return
	}
	if l.IsBarred && l.Obstacle == nil {
		text := fmt.Sprintf("it cannot go from %s to %s: a leafnode does not pass messages from its routes to its hub, "+
			"so %s needs its own connection to the hub", nameServer(w.Server), nameServer(l.Server), nameServer(k.arrivedOver.Peer))
		l.Obstacle = &Obstacle{Rule: ByLink, Step: Step{text, w.locateRemote(l.End.Remote)}, Remedy: ownRemoteRemedy, IsRoutine: true}
	}
	k.links = append(k.links, l)
}

// comesFromLeafnode reports whether the message that l could take has entered this cluster from a leafnode, and has
// crossed no service import since.
func (k *deliveryWalk) comesFromLeafnode(l *Link) bool {
	if k.arrivedOver != nil && k.arrivedOver.Kind == trace.Leaf && k.exporter == nil {
		return true
	}
	return l.Arrival.Origin != ""
}

// locateRemote returns the position of a leafnode remote, or "" if r is nil.
func (w *Model) locateRemote(r *conf.RemoteLeafOpts) string {
	return firstValidPos(w.options.RemotePos(r, "url"), w.options.RemotePos(r, "urls")).String()
}

// findSendRule returns the rule that denies subj, or else one that denies it to a queue group, or nil.
func findSendRule(rules []access.LinkRule, subj string) *access.LinkRule {
	if r := access.FindDenyingRule(rules, subj); r != nil {
		return r
	}
	if i := slices.IndexFunc(rules, func(r access.LinkRule) bool { return r.DenyingEntry(subj, true) != "" }); i >= 0 {
		return &rules[i]
	}
	return nil
}

// newObstacle describes how the rule r of a link stops subj, on its way from this server or, if isInbound is true, to
// it.
func (w *Model) newObstacle(end *LinkEnd, r *access.LinkRule, subj string, isInbound bool) *Obstacle {
	self, peer := nameServer(w.Server), nameServer(end.Peer)
	from := self
	to := peer
	owner := self
	if isInbound {
		from, to = peer, self
	}
	if r.IsPeers {
		owner = peer
	}
	o := &Obstacle{Rule: ByLink, IsPeers: r.IsPeers, Step: Step{Text: fmt.Sprintf("it cannot go from %s to %s: ", from, to)}}
	if r.Option == access.JetStreamDomain {
		senders := *r
		if isInbound {
			senders.Domain, senders.PeerDomain = r.PeerDomain, r.Domain
		}
		o.Rule, o.Text = ByDomain, o.Text+senders.Describe(subj)
		return o
	}
	o.Text += r.Option.String()
	if end.User != "" && (r.Option == access.LeafnodePublish || r.Option == access.LeafnodeSubscribe) {
		o.Text += " " + end.User
	}
	entry := r.DenyingEntry(subj, true)
	o.Text += " on " + owner
	switch {
	case entry != "":
		o.Text += fmt.Sprintf(" denies %q", entry)
		o.NamesSubject = entry != ">"
	case len(r.Allow) > 0:
		o.Text += " allows only " + quoteSubjects(r.Allow)
		o.IsRoutine = end.IsOneOfMany && !isInbound
	default:
		o.Text += " denies the subject"
	}
	if !r.IsPeers {
		o.At = w.findLinkRule(end, r.Option, entry != "").String()
	}
	return o
}

// newIsolationObstacle names the option that isolates the other server of end, and so keeps a message from going
// between the servers from and to. requestedAt is the position of that server's request_isolation, if known.
func (w *Model) newIsolationObstacle(end *LinkEnd, requestedAt, from, to string) *Obstacle {
	self, peer := nameServer(w.Server), nameServer(end.Peer)
	option, at := "isolate_leafnode_interest on "+self, ""
	isPeers := false
	switch {
	case end.Remote != nil:
		option = "isolate_leafnode_interest of the leafnode remote on " + self
		at = firstValidPos(w.options.RemotePos(end.Remote, "isolate"), w.options.RemotePos(end.Remote, "isolate_leafnode_interest")).String()
	case requestedAt != "" || !w.options.LeafNode.Isolate:
		option, at = "request_isolation of the leafnode remote on "+peer, requestedAt
		isPeers = requestedAt == ""
	}
	return &Obstacle{Rule: ByLink, Step: Step{describeIsolation(option, from, to), at}, Remedy: isolationRemedy, IsPeers: isPeers}
}

// newRequestedIsolationObstacle is like newIsolationObstacle, on the server whose remote has request_isolation.
func (w *Model) newRequestedIsolationObstacle(end *LinkEnd) *Obstacle {
	text := describeIsolation("request_isolation of the leafnode remote on "+nameServer(w.Server), end.Peer, w.Server)
	return &Obstacle{Rule: ByLink, Step: Step{text, w.options.RemotePos(end.Remote, "request_isolation").String()}, Remedy: isolationRemedy}
}

func describeIsolation(option, from, to string) string {
	return fmt.Sprintf("it cannot go from %s to %s: %s keeps leafnodes apart", nameServer(from), nameServer(to), option)
}

// findLinkRule returns the position of an option of this server, or of its deny or allow list.
func (w *Model) findLinkRule(end *LinkEnd, option access.LinkOption, isDeny bool) conf.Pos {
	var permissions *conf.Permissions
	switch u := w.users[end.User]; {
	case option == access.DenyExports:
		return w.options.RemotePos(end.Remote, "deny_exports")
	case option == access.DenyImports:
		return w.options.RemotePos(end.Remote, "deny_imports")
	case end.Kind == trace.Route:
		permissions = w.options.Cluster.Permissions
	case u != nil:
		permissions = u.permissions
	}
	if permissions == nil {
		return conf.Pos{}
	}
	p := permissions.Subscribe
	if option == access.LeafnodePublish || option == access.ClusterImport {
		p = permissions.Publish
	}
	switch {
	case p == nil:
		return conf.Pos{}
	case isDeny:
		return p.DenyPos
	}
	return p.AllowPos
}

// maxInboundNotes limits the notes about links over which the subject cannot arrive.
const maxInboundNotes = 5

// addInboundNotes notes the rules that keep other servers' messages on subj from this server. The question may come
// from the side of the subscriber.
func (k *deliveryWalk) addInboundNotes(ends []*LinkEnd, subj string) {
	notes := 0
	for _, end := range ends {
		r := access.FindDenyingRule(end.Rules.Receive, subj)
		if r == nil || r.Option == access.JetStreamDomain {
			continue
		}
		if end.Admits != nil && end.Admits(subj, false) {
			continue
		}
		s := k.model.newObstacle(end, r, subj, true).Step
		s.Text = "in the other direction, " + s.Text
		k.addNote(s)
		notes++
		if notes == maxInboundNotes {
			return
		}
	}
}

// addConfiguredLinks adds what a configuration file says about the links of an account.
func (k *deliveryWalk) addConfiguredLinks(account, subj string) {
	w := k.model
	o, hasLeafnodes := w.options, false
	for _, r := range o.LeafNode.Remotes {
		if r.Disabled || r.LocalAccount != account || len(r.URLs) == 0 {
			continue
		}
		hasLeafnodes = true
		end := &LinkEnd{Kind: trace.Leaf, Peer: r.URLs[0].Host, Remote: r, Rules: access.LinkRules{
			Send:    []access.LinkRule{{Option: access.DenyExports, Deny: r.DenyExports}},
			Receive: []access.LinkRule{{Option: access.DenyImports, Deny: r.DenyImports}},
		}}
		receiver := Receiver{Account: account, Subject: subj, Who: "the leafnode remote " + end.Peer}
		if rule := access.FindDenyingRule(end.Rules.Send, subj); rule != nil {
			receiver.refuse(w.newObstacle(end, rule, subj, false))
		} else if w.staysInDomain(account, subj) {
			receiver.refuse(&Obstacle{Rule: ByDomain, Step: Step{Text: domainNotNamed}})
		}
		k.result.Receivers = append(k.result.Receivers, receiver)
		k.addInboundNotes([]*LinkEnd{end}, subj)
	}
	if o.LeafNode.Port != 0 {
		hasLeafnodes = true
		k.addLeafnodeUserNotes(account, subj)
	}
	if hasLeafnodes {
		k.addUnknown("the rules at the other ends of leafnode connections are unknown: they are not in this file")
	}
	if p := o.Cluster.Permissions; p != nil {
		k.addClusterNote(p.Subscribe, subj, "it stays on this server", access.ClusterExport)
		k.addClusterNote(p.Publish, subj, "other servers of the cluster are not told of subscriptions to it", access.ClusterImport)
	}
}

// domainNotNamed is the text for a JetStream subject at a leafnode connection whose other end is unknown.
const domainNotNamed = "a leafnode connection carries JetStream requests only if they name the JetStream domain of its other end: " +
	"give the client that domain (--js-domain NAME)"

// staysInDomain reports whether the configuration shows that no leafnode connection of the account carries subj. [L-23]
func (w *Model) staysInDomain(account, subj string) bool {
	domain, hasDefault := w.options.JsAccDefaultDomain[account]
	return access.StaysInJetStreamDomain([]byte(subj)) && account != w.systemAccount() && (!hasDefault || domain != "")
}

// addLeafnodeUserNotes notes the users of the account as which a leafnode could connect, and would not get subj.
func (k *deliveryWalk) addLeafnodeUserNotes(account, subj string) {
	if l := &k.model.options.LeafNode; l.Username != "" || l.Nkey != "" || len(l.Users) > 0 {
		return // leafnodes have users of their own, without permissions
	}
	notes := 0
	for _, u := range k.model.accountUsers(account) {
		isLeafnodeType := func(t string) bool { return strings.HasPrefix(strings.ToUpper(t), "LEAFNODE") }
		mayBeLeafnode := len(u.connectionTypes) == 0 || slices.ContainsFunc(u.connectionTypes, isLeafnodeType)
		if !mayBeLeafnode || u.permissions == nil || u.permissions.Subscribe == nil {
			continue
		}
		if why, at := describeDenial(u.permissions.Subscribe, subj); why != "" && notes < maxInboundNotes {
			k.addNote(Step{fmt.Sprintf("a leafnode that connects as user %s does not get it: the subscribe permission %s", u.name, why), at.String()})
			notes++
		}
	}
}

func (k *deliveryWalk) addClusterNote(p *conf.SubjectPermission, subj, effect string, option access.LinkOption) {
	if p == nil {
		return
	}
	if why, at := describeDenial(p, subj); why != "" {
		k.addNote(Step{fmt.Sprintf("%s: %s %s", effect, option, why), at.String()})
	}
}

// describeDenial says how p, as the permission of a link, denies subj. It returns "" if p allows it.
func describeDenial(p *conf.SubjectPermission, subj string) (why string, at conf.Pos) {
	switch r := access.FindDenyingRule([]access.LinkRule{{Allow: p.Allow, Deny: p.Deny}}, subj); {
	case r == nil:
		return "", at
	case r.DenyingEntry(subj, false) != "":
		return fmt.Sprintf("denies %q", r.DenyingEntry(subj, false)), p.DenyPos
	}
	return "allows only " + quoteSubjects(p.Allow), p.AllowPos
}
