package watchclient

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Limits that keep the path of a message with many receivers readable. --tree shows the rest.
const (
	maxPathBranches = 8 // for each server
	maxPathRunes    = 1000
)

// watchEndReasons shortens the warnings with which a watch stops following a message. [D-22]
var watchEndReasons = map[string]string{
	trace.DeliveredNoWatch:     "it cannot watch",
	trace.DeliveredOtherSystem: "another system",
	trace.DeliveredWatchLimit:  "limit of the watch",
}

// DescribePath returns the servers, receivers and outcome of a message in one line, such as
// "A → (B → billing, stream ORDERS)". Messages that took the same path get the same text. root may be nil. [D-23]
func DescribePath(r *watch.Result, root *link.Node) string {
	text := outcome.FormatName(r.Server)
	if l := r.Loss; l != nil {
		text += " → stream " + outcome.FormatName(l.Stream)
		if l.Consumer != "" {
			text += " → consumer " + outcome.FormatName(l.Consumer)
		}
		if l.RemovedBy != "" {
			return text + "  FAILED: removed by " + wording.Text(l.RemovedBy)
		}
		return text + "  FAILED: " + wording.Text(strings.Join(r.Drops, ", "))
	}
	incomplete := root == nil
	if root != nil {
		text = describeBranch(root)
		root.Walk(func(n *link.Node) { incomplete = incomplete || n.Missing })
	}
	hasOneReceiver := !incomplete && r.Receivers == 1
	if hasOneReceiver && strings.HasPrefix(r.Subject, "$JS.") && len(listShownEnds(outcome.Judge(root))) == 0 {
		text += " → JetStream" // it takes acknowledgements and requests without an event
	}
	if cut := fmt.Sprintf("%.*s", maxPathRunes, text); cut != text {
		text = cut + "…"
	}
	if incomplete && r.Receivers > 0 { // the count is known even if max_payload forced traces to be omitted
		text += ", " + wording.Count(r.Receivers, "receiver") + " in all"
	}
	if f := outcome.JudgeWatchedWay(r); f.Code == outcome.MaybeRetry {
		text += "  " + f.Code.Label() + ": " + f.Detail
	} else if f.Code != 0 {
		text += formatLabel(f.Code) + wording.Text(f.Detail) + describeLinkRule(r, root)
	}
	return text + describeResponse(r, root) + describeRivalStream(r, root) + describeSharedReply(root)
}

// listShownEnds returns the ends that a line shows, whatever has become of the message there.
func listShownEnds(o *outcome.Outcome) []outcome.End {
	return outcome.Select(slices.Concat(o.Receivers, o.Failures, o.Unseen), outcome.Client, outcome.Stream, outcome.MQTTStore, outcome.Link)
}

// formatLabel returns the words with which a finding begins at the end of a line.
func formatLabel(c outcome.Code) string { return "  " + strings.ToUpper(c.Label()) + ": " }

// describeResponse returns the end of the line of a request whose response is not known to be a success. [I-41]
func describeResponse(r *watch.Result, root *link.Node) string {
	v, code := r.Response, outcome.JudgeResponse(r.Response)
	switch {
	case code == outcome.ServiceError:
		return formatLabel(code) + "code " + wording.Text(v.ServiceError)
	case code == 0, v.Outcome == watch.NoResponders, code == outcome.ResponseUnknown && r.Missing > 0: // the line says it already
		return ""
	case code == outcome.ResponseUnknown:
		return "  " + code.Label() + ": " + outcome.LabelResponse(v)
	case v.Outcome == watch.Unanswered:
		text := formatLabel(code) + "unanswered after " + v.Timeout.String()
		if v.Stray != nil {
			text += "; " + outcome.DescribeStray(v.Stray)
		}
		return text
	}
	where, rule := "", ""
	root.WalkWithResponses(func(n *link.Node) {
		if part := n.Message.Response; part != nil && where == "" && slices.Contains(part.Drops, r.Response.Reason) {
			where, rule = " at "+outcome.FormatName(n.Message.Server.Name), describeLinkRule(r, n)
		}
	})
	return formatLabel(code) + "dropped" + where + ": " + outcome.LabelResponse(r.Response) + rule
}

// describeRivalStream returns the end of the line of a request whose first response was a stream's acknowledgement,
// although a client got the request too. root may be nil.
func describeRivalStream(r *watch.Result, root *link.Node) string {
	if r.Response == nil || r.Response.Outcome != watch.Delivered {
		return ""
	}
	o := outcome.Judge(root)
	isResponder := func(end outcome.End) bool {
		return end.Place == outcome.Stream && r.Response.ResponderStream == end.Name
	}
	if !slices.ContainsFunc(listShownEnds(o), isResponder) || len(outcome.Select(o.Receivers, outcome.Client)) == 0 {
		return ""
	}
	return "  first response: the stream's acknowledgement"
}

// describeSharedReply returns the end of the line of a request whose response went to several clients, as it does if
// requesters share a reply subject. root may be nil.
func describeSharedReply(root *link.Node) string {
	type client struct {
		server string
		cid    uint64
	}
	clients := make(map[client]bool)
	root.Walk(func(n *link.Node) {
		for _, first := range n.Responses {
			for _, end := range outcome.Select(outcome.Judge(first).Receivers, outcome.Client) {
				clients[client{end.Node.Message.Server.Name, end.Event.CID}] = true
			}
		}
	})
	if len(clients) < 2 {
		return ""
	}
	return fmt.Sprintf("  response to %d clients, which all subscribe to the reply subject", len(clients))
}

// describeReply returns the reply subject of a dropped response, as the end of a line. It is no part of the path,
// because it differs for each request. v may be nil.
func describeReply(v *watch.Response) string {
	if v == nil || v.Outcome != watch.Dropped || v.Reply == "" {
		return ""
	}
	return "; reply subject " + wording.Text(v.Reply)
}

// explainResponse returns the summary's line about the label of a response, or "" if it needs none.
func explainResponse(r *watch.Result) string {
	v := r.Response
	if v == nil {
		return ""
	}
	hasLabel := v.Outcome == watch.Dropped || (v.Outcome == watch.Unknown && r.Missing <= 0)
	if !hasLabel || outcome.ExplainResponse(v) == "" {
		return ""
	}
	return outcome.LabelResponse(v) + ", of a response: " + outcome.ExplainResponse(v)
}

// describeLostMessage returns the end of the line of a stored message that has failed. l may be nil.
func describeLostMessage(l *watch.Loss) (text string) {
	if l == nil {
		return ""
	}
	if l.Seq != 0 {
		text = fmt.Sprint("; message ", l.Seq)
	}
	if l.ID != "" {
		text += "; id " + wording.Text(l.ID)
	}
	if l.Messages > 1 {
		text += fmt.Sprintf("; and %d before it", l.Messages-1)
	}
	return text
}

// describeMapping returns the subject to which the first server has mapped a message that reached nobody, as the end of
// a line. It is no part of the path, because it may differ for each message. root may be nil.
func describeMapping(r *watch.Result, root *link.Node) string {
	if root != nil && r.Receivers+r.Missing == 0 {
		for i := range root.Message.Events {
			if e := &root.Message.Events[i]; e.Type == trace.MappingType && e.To != r.Subject {
				return "; mapped to " + wording.Text(e.To)
			}
		}
	}
	return ""
}

// describeLinkRule returns the first rule of a link that has stopped the message, as the end of a line. root may be
// nil.
func describeLinkRule(r *watch.Result, root *link.Node) (text string) {
	root.Walk(func(n *link.Node) {
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			hasStopped := e.Rule != "" && (!e.StaysInDomain || slices.Contains(r.Drops, drops.JetStreamDomain.String()))
			if text == "" && hasStopped {
				text = " (" + wording.Text(e.Rule) + ")"
			}
		}
	})
	return text
}

// describeBranch describes the server n and everything that the message reached from there.
func describeBranch(n *link.Node) string {
	name := outcome.FormatName(n.Message.Server.Name)
	if n.Missing {
		name += " [no trace]"
	}
	counts := make(map[string]int)
	for _, end := range listShownEnds(outcome.JudgeServer(n)) {
		counts[describeEnd(&end)]++
	}
	for _, child := range n.Children() {
		counts[describeBranch(child)]++
	}
	var branches []string
	more := n.Message.OmittedEvents
	for _, text := range slices.Sorted(maps.Keys(counts)) {
		switch count := counts[text]; {
		case len(branches) == maxPathBranches:
			more += count
		case count > 1:
			branches = append(branches, fmt.Sprintf("%s ×%d", text, count))
		default:
			branches = append(branches, text)
		}
	}
	if more > 0 {
		branches = append(branches, fmt.Sprintf("%d more", more))
	}
	switch len(branches) {
	case 0:
		return name
	case 1:
		return name + " → " + branches[0]
	}
	return name + " → (" + strings.Join(branches, ", ") + ")"
}

// describeEnd describes the stream, client or server at which a path ends, with the reason if it did not get the
// message.
func describeEnd(end *outcome.End) string {
	e := end.Event
	if end.Place == outcome.MQTTStore {
		return end.Name
	}
	text := outcome.FormatName(cmp.Or(end.Name, e.Kind.String()))
	if end.Place == outcome.Stream {
		text = "stream " + outcome.FormatName(end.Name)
	}
	if e.Queue != "" {
		text += " in queue " + outcome.FormatName(e.Queue)
	}
	var note string
	switch {
	case trace.IsWarning(e.Error):
		note = "trace ends: " + cmp.Or(watchEndReasons[e.Error], e.Error)
	case e.Error != "" && (end.Place == outcome.Stream || end.Cause.Reason == drops.Unclassified):
		note = e.Error
	case e.Error != "" || e.NoInterest:
		note = end.Cause.Reason.String()
	case end.Place == outcome.Stream && outcome.JudgeStorage(e, false) != outcome.IsStored:
		note = outcome.JudgeStorage(e, false).Label
	default:
		return text
	}
	return text + " [" + wording.Text(note) + "]"
}
