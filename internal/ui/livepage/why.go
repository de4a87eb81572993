package livepage

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/ui/tracepage"
	"github.com/midge-nats/midge/jetstream/api"
)

// DropDetail explains one drop. All but Now comes from its record, so it stays true whatever has changed since. [I-34]
type DropDetail struct {
	FoundDrop
	IsGone bool `json:"gone"` // no server has found the record; the other fields are then zero

	Verdict     string   `json:"verdict"`
	Story       []string `json:"story"` // sentences that say who has lost what
	Remedy      string   `json:"remedy"`
	IDSearch    *Link    `json:"idSearch,omitempty"`
	TraceSearch *Link    `json:"traceSearch,omitempty"`
	Stream      *Link    `json:"stream,omitempty"` // without an address if the page does not list the stream
	Seq         uint64   `json:"seq,string"`
	Consumer    *Link    `json:"consumer,omitempty"`
	Command     string   `json:"command"`           // shows what else became of the message, or ""
	Explain     string   `json:"explain,omitempty"` // the address of the Explain view for such a message

	Now []Statement `json:"now"`
}

// Statement is a sentence about the system as it is now.
type Statement struct {
	Text string `json:"text"`
	At   string `json:"at,omitempty"` // the position of the rule in the configuration
}

// lookUpDrop serves /ui/drop?key=KEY.
func (h *viewBroadcaster) lookUpDrop(ctx context.Context, query url.Values) (*DropDetail, error) {
	now := h.latestSnapshot()
	x, err := h.findRecord(ctx, now, query.Get("key"), false)
	if err != nil {
		return nil, err
	}
	if x == nil {
		return &DropDetail{IsGone: true, Story: []string{}, Now: []Statement{}}, nil
	}
	d := explainRecord(now, x)
	if err := h.addAbsence(ctx, now, x, d); err != nil {
		return nil, err
	}
	d.Now = append(d.Now, h.askAboutRule(ctx, now, x)...)
	if slices.ContainsFunc(d.Now, func(s Statement) bool { return strings.HasPrefix(s.Text, hasChanged) }) {
		d.Remedy = "" // it has happened
	}
	if n := x.concernedConsumer(); n.consumer != "" {
		c, err := h.explainConsumer(ctx, now, now.locate(n, &x.server))
		if err != nil {
			return nil, err
		}
		d.Now = append(d.Now, Statement{Text: c.Verdict})
	}
	return d, nil
}

// addAbsence adds who had subscribed to a message that nobody got. [I-56]
func (h *viewBroadcaster) addAbsence(ctx context.Context, now *snapshot, x *record, d *DropDetail) error {
	isUnreceivedPublish := x.is(drops.NoInterest) && x.StoredSubject == ""
	if !isUnreceivedPublish || !subject.ValidLiteral(x.Subject) || !drops.IsMeant(x.Subject, "") {
		return nil
	}
	request := struct {
		Account string `json:"acc"`
		drops.Query
	}{x.Account, drops.NewAbsenceQuery(x.Subject, x.Time)}
	var a drops.Absence
	_, err := h.ask(ctx, inquiry{"DROPZ", []any{request}, askTimeout, now.respondingServers("DROPZ")}, func(e *envelope) {
		if f, err := e.decodeFound(); err == nil && f.Subscriber != nil {
			f.Subscriber.Server = serverName(e.Server.Name)
			a.Subscriber = drops.ChooseLater(a.Subscriber, f.Subscriber)
		}
	})
	if a.Subscriber != nil {
		formatLead := func(t time.Time) string { return wording.Age(max(x.Time.Sub(t), 0)) + " earlier" }
		d.Story, d.Remedy = append(d.Story, tracepage.SanitizeProse(a.Describe(x.Time, formatLead))), a.Remedy(x.Time)
	}
	return err
}

// explainRecord returns the explanation of a drop, without the statements about the present.
func explainRecord(now *snapshot, x *record) *DropDetail {
	d := &DropDetail{
		FoundDrop: now.viewFoundDrop(x), Story: []string{}, Remedy: drops.Remedy(x.Reason, &x.Record), Seq: x.Seq, Now: []Statement{},
		IDSearch: searchLink(x.ID), TraceSearch: searchLink(x.TraceID),
	}
	verb := "Dropped"
	if x.Reason == drops.StreamUnconfirmed.String() {
		verb = "Not confirmed"
	}
	d.Verdict = fmt.Sprintf("%s (%s): %s.", verb, d.Reason, d.Text)
	for _, sentence := range x.tellStory() {
		d.Story = append(d.Story, tracepage.SanitizeText(sentence))
	}
	n := now.locate(x.concernedConsumer(), &x.server)
	if n.stream != "" {
		d.Stream = &Link{Text: tracepage.SanitizeText(n.stream)}
		if s := now.findStream(n); s != nil {
			d.Stream.Address = addressOf("streams/" + s.Key)
		}
	}
	if n.consumer != "" {
		d.Consumer = &Link{tracepage.SanitizeText(n.consumer), n.address()}
	}
	if _, seq := parseConsumerSubject(x.Subject); seq != 0 {
		d.Seq = seq
	}
	switch {
	case d.Seq != 0:
		d.Command = fmt.Sprintf("midge find --stream %s --seq %d", shell.Quote(n.stream), d.Seq)
	case x.ID != "" && drops.ShortID(x.ID) == x.ID: // a shortened id finds no stored message
		d.Command = "midge find --id " + shell.Quote(x.ID)
	case x.TraceID != "":
		d.Command = "midge find --trace-id " + shell.Quote(x.TraceID)
	}
	hasExactSubject := subject.ValidLiteral(x.Subject) && !x.mayBeTruncated
	isOrdinary := !strings.HasPrefix(x.Subject, "$") && !x.LooksLikeResponse()
	if x.isFromOwnClient() && hasExactSubject && isOrdinary {
		d.Explain = "explain?" + url.Values{"subject": {d.Subject}, "user": {d.User}}.Encode()
	}
	return d
}

func (now *snapshot) viewFoundDrop(x *record) FoundDrop {
	return FoundDrop{exampleView(x), now.accountName(x.Account), tracepage.SanitizeText(x.Reason), x.Explain(), (isUnintended(x.Reason) && !x.IsAskedForAgain()) || x.IsOtherMessage()}
}

func (x *record) is(reasons ...drops.Reason) bool {
	for _, r := range reasons {
		if x.Reason == r.String() {
			return true
		}
	}
	return false
}

// isFromOwnClient reports whether the sender is a client of the record's account, so that no import or link lies
// between them.
func (x *record) isFromOwnClient() bool {
	return x.From != nil && x.From.Kind == "Client" && x.From.Account == ""
}

// concernedConsumer returns the stream and the consumer that the drop concerns. Either may be empty.
func (x *record) concernedConsumer() consumerName {
	n, _ := parseConsumerSubject(x.Subject)
	if x.Stream != "" && (x.Consumer != "" || x.Stream != n.stream) {
		n = consumerName{stream: x.Stream, consumer: x.Consumer}
	}
	n.account = x.Account
	return n
}

// parseConsumerSubject returns the consumer that an acknowledgement or a pull request is for, and the sequence that is
// acknowledged. The results are zero for other subjects. [J-110]
func parseConsumerSubject(subj string) (n consumerName, seq uint64) {
	if _, names, isPull := strings.Cut(subj, ".API."+api.PullPrefix); isPull && strings.HasPrefix(subj, "$JS.") && strings.Count(names, ".") == 1 {
		n.stream, n.consumer, _ = strings.Cut(names, ".")
		return n, 0
	}
	rest, isAck := strings.CutPrefix(subj, "$JS.ACK.")
	tokens := strings.Split(rest, ".")
	const shortForm = 7 // stream, consumer, deliveries, stream sequence, consumer sequence, time, pending
	if len(tokens) >= shortForm+2 {
		tokens = tokens[2:] // domain and account
	} else if len(tokens) != shortForm {
		return n, 0
	}
	seq, err := strconv.ParseUint(tokens[3], 10, 64)
	if !isAck || err != nil {
		return n, 0
	}
	return consumerName{stream: tokens[0], consumer: tokens[1]}, seq
}

// tellStory returns the sentences that the record adds to its reason. They are not sanitized.
func (x *record) tellStory() (story []string) {
	say := func(format string, v ...any) { story = append(story, fmt.Sprintf(format, v...)) }
	message, detail := fmt.Sprintf("message %d", x.Seq), x.Detail
	if x.Messages > 1 {
		message = fmt.Sprintf("%d messages, the last of them message %d,", x.Messages, x.Seq)
	}
	switch n, acked := parseConsumerSubject(x.Subject); {
	case x.is(drops.MaxDeliveries) && x.Consumer != "":
		say("Consumer %s of stream %s gave up %s.", x.Consumer, x.Stream, strings.TrimSpace(message+" "+detail))
		detail = ""
	case x.is(drops.Expired, drops.StreamLimits) && x.Consumer != "":
		say("The limit %s removed %s from stream %s before consumer %s had handled it.", cmp.Or(detail, "of the stream"), message, x.Stream, x.Consumer)
		detail = ""
	case x.is(drops.Duplicate) && x.Seq != 0:
		say("Stream %s had stored the original as %s.", x.Stream, message)
	case x.StoredSubject != "" && x.Consumer != "":
		say("It is the delivery of message %d (%s) by consumer %s of stream %s.", x.Seq, x.StoredSubject, x.Consumer, x.Stream)
	case x.StoredSubject != "":
		say("It is the delivery of a stored message (%s) by a consumer.", x.StoredSubject)
	case acked != 0:
		say("It is the acknowledgement of message %d for consumer %s of stream %s.", acked, n.consumer, n.stream)
	case n.consumer != "":
		say("It is a pull request for consumer %s of stream %s.", n.consumer, n.stream)
	case x.is(drops.NoInterest) && x.LooksLikeResponse():
		say("It looks like a response: the requester had gone, or its subscription is not known on the way back.")
	case x.Subject == "" && x.Messages > 0 && x.Stream == "":
		say("%s still queued when the connection closed. Their subjects are unknown.", wording.CountIrregular(int(x.Messages), "message was", "messages were"))
	case x.Messages > 1:
		say("It is one of %d messages that were dropped together.", x.Messages)
	}
	if text := x.DescribeRenaming(); text != "" {
		say("%s%s.", strings.ToUpper(text[:1]), text[1:])
	}
	if x.From != nil {
		say("It came from %s.", describeParty(x.From))
	}
	if x.To != nil && (x.Consumer == "" || x.StoredSubject != "") && !x.is(drops.Duplicate) {
		say("It was meant for %s.", describeParty(x.To))
	}
	if detail != "" {
		say("The server noted: %s.", strings.TrimSuffix(detail, "."))
	}
	return story
}

// describeParty returns a text such as "client mailer (user app)", as midge find does.
func describeParty(p *drops.Party) string {
	text := strings.ToLower(partyName(p))
	if p.Name != "" {
		text = strings.ToLower(p.Kind) + " " + serverName(p.Name)
	}
	if p.User != "" {
		text += " (user " + p.User + ")"
	}
	if p.Account != "" {
		text += " of account " + p.Account
	}
	return text
}
