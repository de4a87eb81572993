package outcome

// This file describes what the receivers of a request tell about a missing or wrong response. Text from the network is
// quoted and truncated.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// minBacklogBytes is the backlog from which a client counts as reading slowly. Less may be a part of one write.
const minBacklogBytes = 256 << 10

// receivers is who got a request, as far as its traces show.
type receivers struct {
	clients []*trace.Event // without those behind a stream import
	streams []*trace.Event
	// remotes has the servers on the way to clients and streams, without the requester's. Each is behind a link.
	remotes []*link.Node
	// importer is an account that got the request through a stream import, or "".
	importer        string
	importingClient *trace.Event // a client behind a stream import, or nil
	// mayHaveMore is set if the traces may hide another receiver that is not behind a stream import.
	mayHaveMore bool
}

// findReceivers returns the receivers of a request.
func findReceivers(o *Outcome) *receivers {
	r := new(receivers)
	for _, end := range slices.Concat(o.Receivers, o.Unseen, Select(o.Failures, Stream)) {
		switch importer := findStreamImporter(&end); {
		case importer != "":
			r.importer = cmp.Or(r.importer, importer)
			if end.Place == Client {
				r.importingClient = cmp.Or(r.importingClient, end.Event)
			}
		case end.Place == Client:
			r.clients = append(r.clients, end.Event)
			r.addRemotes(end.Node)
		case end.Place == Stream && end.Event.Error == "": // it also acknowledges a message that no consumer wants
			r.streams = append(r.streams, end.Event)
			r.addRemotes(end.Node)
		case end.Place != Stream:
			r.mayHaveMore = true
		}
	}
	return r
}

// addRemotes adds n and the servers before it to r.remotes.
func (r *receivers) addRemotes(n *link.Node) {
	for ; n.Parent != nil && !slices.Contains(r.remotes, n); n = n.Parent {
		r.remotes = append(r.remotes, n)
	}
}

// nameRemotes names the servers in r.remotes, which must not be empty.
func (r *receivers) nameRemotes() string {
	names := quoteNames(r.remotes, func(n *link.Node) string { return link.ShortName(n.Name()) })
	if len(r.remotes) > 1 {
		return "servers " + names
	}
	return "server " + names
}

// describeLinks names the links to r.remotes, which must not be empty.
func (r *receivers) describeLinks() string {
	if len(r.remotes) == 1 {
		return "the link to " + r.nameRemotes()
	}
	return "the links to " + r.nameRemotes()
}

// findStreamImporter returns the account into which a stream import has taken the request on its way to end, or "".
func findStreamImporter(end *End) string {
	n := end.Node
	isImport := func(e trace.Event) bool { return e.Type == trace.StreamExportType && e.Account == end.Name }
	switch {
	case n == nil:
		return ""
	case end.Place == Account && slices.ContainsFunc(n.Message.Events, isImport):
		return end.Name
	case end.Event != nil && end.Event.Type == trace.EgressType:
		return watch.FindStreamImporter(n, end.Event)
	}
	return watch.FindStreamImporter(n.Parent, n.Via)
}

// nameFirst returns the name of a client or stream that got the request, or "".
func (r *receivers) nameFirst() string {
	switch {
	case len(r.clients) > 0:
		return nameClient(r.clients[0])
	case len(r.streams) > 0:
		return drops.NameResponder(r.streams[0].Stream)
	case r.importingClient != nil:
		return nameClient(r.importingClient)
	}
	return ""
}

// areAllImporters reports whether the request has reached nobody but through stream imports.
func (r *receivers) areAllImporters() bool {
	return r.importer != "" && !r.mayHaveMore && len(r.clients)+len(r.streams) == 0
}

// describeStreamImport says why a receiver behind a stream import cannot respond.
func (r *receivers) describeStreamImport() string {
	return fmt.Sprintf("The request went to account %.200q through a stream import, which has no way back: "+
		"a response stays in that account, unless the reply subject is imported too.", r.importer)
}

// listSilenceCauses returns Response.PossibleCauses, for receivers of whose response no server has told.
func (r *receivers) listSilenceCauses() (causes []string) {
	for _, e := range r.streams {
		causes = append(causes, fmt.Sprintf("Stream %.200q has no_ack set, or has yet to acknowledge the message.", e.Stream))
	}
	if len(r.clients) == 0 {
		return causes
	}
	if i := slices.IndexFunc(r.clients, func(e *trace.Event) bool { return e.Responder.Pending >= minBacklogBytes }); i >= 0 {
		causes = append(causes, fmt.Sprintf("%.200q reads too slowly, or not at all: its server had yet to write %d bytes to it before the request.",
			nameClient(r.clients[i]), r.clients[i].Responder.Pending))
	}
	first := r.clients[0]
	if !slices.ContainsFunc(r.clients, func(e *trace.Event) bool { return e.Queue != "" || subject.ValidLiteral(e.Subscription) }) {
		causes = append(causes, fmt.Sprintf(`The service is not running, and %.200q only listens to %.200q. Any subscriber prevents "no responders".`,
			nameClient(first), first.Subscription))
	}
	if i := slices.IndexFunc(r.clients, func(e *trace.Event) bool { return e.Queue != "" }); i >= 0 {
		causes = append(causes, fmt.Sprintf("Only this member of queue group %.200q is stuck. Another request may go to another member.", r.clients[i].Queue))
	}
	limit := "its max_payload"
	if bytes := first.Responder.MaxPayload; bytes > 0 && !slices.ContainsFunc(r.clients, func(e *trace.Event) bool { return e.Responder.MaxPayload != bytes }) {
		limit += fmt.Sprintf(" of %d bytes", bytes)
	}
	return append(causes,
		"The service is slow, or its handler failed or returned without responding.",
		"The response was larger than "+limit+", so the service's client library refused to send it.",
		"The service responded on another connection, in another account.")
}

// hasRivals reports whether a client shares the request with another receiver.
func (r *receivers) hasRivals() bool { return len(r.clients) > 0 && len(r.clients)+len(r.streams) > 1 }

// describeRivals says that the first response need not be the one that the application wants, or returns "" if the
// request had a single receiver.
func (r *receivers) describeRivals() string {
	if !r.hasRivals() {
		return ""
	}
	if len(r.streams) > 0 {
		return fmt.Sprintf("Both stream %.200q and %.200q got the request. A requester takes the first response, which may be the stream's acknowledgement. "+
			"If it discards that, it times out. Narrow the stream's subjects, or set its no_ack if it is to record requests.",
			r.streams[0].Stream, nameClient(r.clients[0]))
	}
	return fmt.Sprintf(
		"%d subscribers got the request (%s). A requester takes the first response that arrives; if only one is to respond, use one queue group.",
		len(r.clients), quoteNames(r.clients, nameClient))
}

// quoteNames quotes the names of the first few items.
func quoteNames[T any](items []T, name func(T) string) string {
	var names []string
	for _, item := range items {
		names = append(names, fmt.Sprintf("%.200q", name(item)))
	}
	return wording.List(names)
}

func nameClient(e *trace.Event) string { return cmp.Or(e.Name, fmt.Sprint("cid:", e.CID)) }

// describeDeadEnd says where a request that reached nobody was last seen, or returns "" if that is where it was sent.
// root may be nil.
func describeDeadEnd(root *link.Node) (text string) {
	eachEvent(root, func(e *trace.Event) {
		switch {
		case e.Type == trace.MappingType && e.To != root.Message.Ingress().Subject:
			text = fmt.Sprintf(" A mapping changed its subject to %.200q.", e.To)
		case e.Type == trace.ServiceImportType && !strings.HasPrefix(e.To, "$"):
			text = fmt.Sprintf(" An import took it to account %.200q, as %.200q.", e.Account, e.To)
		}
	})
	return text
}
