package livepage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// ConsumerDetail is the content of one consumer's view. Its words are those of midge explain. [I-1] [I-14]
type ConsumerDetail struct {
	Account   string `json:"account"`
	Stream    string `json:"stream"`
	StreamKey string `json:"streamKey"` // "" if the page does not list the stream
	Name      string `json:"name"`
	Server    string `json:"server"` // the one that has explained the consumer, or ""

	Cause     api.Cause   `json:"cause"`
	Verdict   string      `json:"verdict"` // a sentence
	Remedy    string      `json:"remedy"`
	Also      []api.Cause `json:"also"`
	Notes     []NoteView  `json:"notes,omitempty"`
	Unchecked string      `json:"unchecked"` // a sentence about the causes that could not be checked, or ""
	Command   string      `json:"command"`   // asks the same in a terminal

	Waiting int64         `json:"waiting"` // messages not yet delivered, or -1 if unknown
	Unacked int           `json:"unacked"` // -1 if unknown
	Pending []PendingView `json:"pending"` // the oldest unacknowledged messages
	Time    time.Time     `json:"time"`    // by the clock of the times in Pending
	Failed  *FailedView   `json:"failed,omitempty"`
}

// FailedView has a consumer's failed messages, and the commands for them. [I-93]
type FailedView struct {
	Total  uint64              `json:"total"`
	Oldest []FailedMessageView `json:"oldest"`
	List   string              `json:"list"`
	Retry  string              `json:"retry"`
}

// FailedMessageView is a message that a consumer has given up or terminated.
type FailedMessageView struct {
	Seq        uint64    `json:"seq,string"`
	Subject    string    `json:"subject"`
	ID         *Link     `json:"id,omitempty"`
	Cause      string    `json:"cause"`
	Deliveries uint64    `json:"deliveries"`
	Stored     time.Time `json:"stored,omitzero"` // zero if the stream no longer has it
	IsRetrying bool      `json:"retrying"`
}

// newFailedView returns nil if the consumer has no failed messages.
func newFailedView(x *api.ConsumerExplanation) *FailedView {
	if x.Failed == nil || x.Failed.Total == 0 {
		return nil
	}
	names := shell.Quote(x.Stream) + " " + shell.Quote(x.Consumer)
	v := &FailedView{Total: x.Failed.Total, Oldest: []FailedMessageView{}, List: "midge failed " + names, Retry: "midge retry " + names + " --all --wait 1m"}
	for _, m := range x.OldestFailed {
		id := searchLink(m.ID)
		if id != nil && m.Truncated { // a search would find nothing
			id.Address = ""
		}
		v.Oldest = append(v.Oldest, FailedMessageView{
			Seq: m.Seq, Subject: tracepage.SanitizeText(m.Subject), ID: id, Cause: tracepage.SanitizeText(string(m.Cause)),
			Deliveries: m.Deliveries, Stored: m.Time, IsRetrying: m.Retrying,
		})
	}
	return v
}

// NoteView is something besides the cause that may explain missing, repeated or late messages. [I-15]
type NoteView struct {
	IsProblem bool   `json:"problem"`
	Text      string `json:"text"`
	Remedy    string `json:"remedy"`
	Command   string `json:"command"` // shows the last message that was lost, or ""
}

func newNoteView(n *api.Note, stream string) NoteView {
	v := NoteView{IsProblem: n.Problem, Text: tracepage.SanitizeProse(n.Text), Remedy: tracepage.SanitizeProse(n.Remedy)}
	if n.Seq > 0 {
		v.Command = fmt.Sprintf("midge find --stream %s --seq %d", shell.Quote(stream), n.Seq)
	}
	return v
}

// PendingView is a message that a consumer has delivered, and that is not acknowledged.
type PendingView struct {
	Seq        uint64     `json:"seq,string"` // a number could be too large for JavaScript
	Subject    string     `json:"subject"`
	ID         *Link      `json:"id,omitempty"`
	Deliveries uint64     `json:"deliveries"`
	First      *time.Time `json:"first,omitempty"` // nil if unknown
	Next       *time.Time `json:"next,omitempty"`  // nil after the final delivery
	Holder     string     `json:"holder"`          // the client's name
	User       string     `json:"user"`
	Server     string     `json:"server"`
}

// lookUpConsumer serves /ui/consumer?of=ACCOUNT/STREAM/CONSUMER&in=SYSTEM.
func (h *viewBroadcaster) lookUpConsumer(ctx context.Context, query url.Values) (*ConsumerDetail, error) {
	n, ok := parseConsumerName(query.Get("of"), query.Get("in"))
	if !ok {
		return nil, badLookupError{errors.New("the address of a consumer has the form #/consumers/ACCOUNT/STREAM/CONSUMER")}
	}
	return h.explainConsumer(ctx, h.latestSnapshot(), n)
}

// explainConsumer asks the leader of the consumer's stream. If none explains it, the result has what the poll knows.
func (h *viewBroadcaster) explainConsumer(ctx context.Context, now *snapshot, n consumerName) (*ConsumerDetail, error) {
	d := &ConsumerDetail{
		Account: now.accountName(n.account), Stream: tracepage.SanitizeText(n.stream), Name: tracepage.SanitizeText(n.consumer),
		Cause: causeUnknown, Also: []api.Cause{}, Waiting: unknown, Unacked: unknown, Pending: []PendingView{},
		Command: "midge explain --stream " + shell.Quote(n.stream) + " --consumer " + shell.Quote(n.consumer),
	}
	var explanations []*api.ConsumerExplanation
	options := map[string]string{"account": n.account, "explain_stream": n.stream, "explain_consumer": n.consumer}
	systems, responded := make(map[string]bool), make(map[string]bool)
	_, err := h.ask(ctx, inquiry{"JSZ", []any{options}, askTimeout, now.respondingServers("JSZ")}, func(e *envelope) {
		var page struct{ Explanation *api.ConsumerExplanation }
		system := e.Server.clusterOrServerName()
		responded[serverName(e.Server.Name)] = e.Error == nil
		isWantedSystem := n.system == "" || n.system == system
		if isWantedSystem && json.Unmarshal(e.Data, &page) == nil && page.Explanation != nil {
			explanations = append(explanations, page.Explanation)
			systems[system] = true
			d.Server = serverName(e.Server.Name)
		}
	})
	if err != nil {
		return nil, err
	}
	stream := now.findStream(n)
	switch {
	case len(systems) > 1:
		d.Server, d.Verdict = "", "Several JetStream systems have a consumer of this name. Open it from its stream."
		return d, nil
	case len(explanations) > 0:
		x := explanations[len(explanations)-1] // that of d.Server
		if diagnosis.MayHideFinding(&x.ConsumerSummary) {
			diagnosis.AddFinding(&x.ConsumerSummary, h.listOpenFindings(n.account))
		}
		d.setExplanation(x)
	default:
		d.setPolled(stream, responded)
	}
	if stream != nil {
		d.StreamKey = stream.Key
	}
	return d, nil
}

func (d *ConsumerDetail) setExplanation(x *api.ConsumerExplanation) {
	d.setDiagnosis(&x.ConsumerSummary)
	d.Waiting = int64(x.NumPending)
	d.Unacked = x.NumAckPending
	d.Time = x.Time
	d.Failed = newFailedView(x)
	for _, m := range x.Pending {
		p := PendingView{
			Seq: m.Seq, Subject: tracepage.SanitizeText(m.Subject), ID: searchLink(m.ID), Deliveries: m.Deliveries,
			First: m.FirstDelivered, Next: m.NextDelivery,
		}
		if strings.HasSuffix(m.ID, "…") { // the only sign that the server has shortened it; a search would find nothing
			p.ID.Address = ""
		}
		if c := m.Holder; c != nil {
			p.Holder = tracepage.SanitizeText(c.Name)
			p.User = tracepage.SanitizeText(c.User)
			p.Server = serverName(c.Server)
		}
		d.Pending = append(d.Pending, p)
	}
}

func (d *ConsumerDetail) setDiagnosis(s *api.ConsumerSummary) {
	d.Cause, d.Remedy = sanitizeCause(s.Cause), tracepage.SanitizeProse(s.Remedy)
	d.Verdict = fmt.Sprintf("%s > %s %s: %s", d.Stream, d.Name, diagnosis.Verdict(s), tracepage.SanitizeProse(s.Text))
	for _, c := range s.Also {
		d.Also = append(d.Also, sanitizeCause(c))
	}
	for _, n := range s.Notes {
		d.Notes = append(d.Notes, newNoteView(&n, s.Stream))
	}
	var names []string
	for _, c := range s.Unknown {
		names = append(names, string(c))
	}
	if len(names) > 0 {
		d.Unchecked = tracepage.SanitizeText(fmt.Sprintf("Could not check %s: %s.", strings.Join(names, ", "), s.UnknownReason))
	}
}

// setPolled says why no server has explained the consumer. stream is nil if the page does not list it. responded has
// the names of the servers that have looked for the consumer.
func (d *ConsumerDetail) setPolled(stream *StreamView, responded map[string]bool) {
	if stream == nil {
		d.Verdict = "No server reports this consumer in account " + d.Account +
			". It does not exist there, its stream has no leader, or its server does not respond or cannot explain consumers."
		return
	}
	var polled ConsumerView
	if i := slices.IndexFunc(stream.Consumers, func(c ConsumerView) bool { return c.Name == d.Name }); i >= 0 {
		polled = stream.Consumers[i]
		d.Waiting, d.Unacked = int64(polled.Pending), polled.Unacked
	}
	switch {
	case polled.Cause == api.CauseNoLeader: // also that of a consumer that could not be recovered
		d.setDiagnosis(&api.ConsumerSummary{Diagnosis: api.Diagnosis{Cause: polled.Cause, Text: polled.Text, Remedy: polled.remedy}})
	case stream.noLeader != nil:
		d.setDiagnosis(stream.noLeader)
	case stream.Server == "":
		d.Verdict = "The cause is unknown: no leader of its stream responds."
	case !stream.reportsCauses:
		d.Verdict = fmt.Sprintf("The cause is unknown: %s is a nats-server, and keeps no evidence. "+
			"The command below checks what consumer info and stream info allow.", stream.Server)
	case !responded[stream.Server]:
		d.Verdict = fmt.Sprintf("The cause is unknown: %s, which leads its stream, has not responded.", stream.Server)
	default:
		d.Waiting, d.Unacked = unknown, unknown
		d.Verdict = fmt.Sprintf("%s does not report this consumer. It does not exist, or the stream's leader is changing.", stream.Server)
	}
}
