package tracepage

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// classes has the CSS class of each status.
var classes = map[outcome.Status]string{outcome.Done: "good", outcome.UnderWay: "partly", outcome.Failed: "bad", outcome.Unknown: "unknown"}

// verdict is what the top of the page says about the message.
type verdict struct {
	Status outcome.Status
	Text   string // on the message's way
	At     string // position of the responsible rule in the configuration file
	// Summary is Text, or the headline of the timeline, or both.
	Summary outcome.Phrase
	// Lead, if set, is shown in the place of Text. Below has the sentences under it.
	Lead  outcome.Phrase
	Below []outcome.Phrase
}

// Class returns the CSS class of the verdict.
func (v verdict) Class() string { return classes[v.Status] }

// buildVerdict returns the verdict on the whole, given the headline of its timeline. That leads, unless something is
// wrong on the way.
func (w *waterfall) buildVerdict(r *Report, h timeline.Headline) verdict {
	o, facts := outcome.Judge(r.Root), outcome.Facts{Root: r.Root, Response: w.response}
	if isStopped(r.Explanation) && len(o.Receivers) == 0 {
		facts.Others = []outcome.Finding{{Code: outcome.Undelivered}}
	}
	way := outcome.Decide(facts)
	v := verdict{Status: outcome.Worse(way.Status, h.Status), Text: w.describeWay(r, o, !h.IsFollowed)}
	v.Summary = makePhrase(w.describeWay(r, o, false)) // a list has a column for the time
	if len(facts.Others) > 0 {
		v.At = SanitizeText(r.Explanation.Because.At)
	}
	if f := way.Find(outcome.Unconfirmed); f != nil && len(o.Receivers) > 0 {
		v.Below = append(v.Below, makePhrase("Unknown: "+SanitizeText(f.Describe())+"."))
	}
	if f := way.Find(outcome.PartlyLost); f != nil && len(o.Receivers) == 0 {
		v.Below = append(v.Below, makePhrase(wording.Capitalize(SanitizeText(f.Describe()))+"."))
	}
	switch headline := sanitizePhrase(h.Text); {
	case headline == nil:
	case !h.IsFollowed:
		f := outcome.Finding{Code: outcome.NotFollowed}
		v.Below = append(v.Below, makePhrase(wording.Capitalize(f.Describe())+": it was "+f.Code.Label()+"."))
	case way.Status != outcome.Done:
		v.Summary = append(v.Summary.Add(" "), headline...)
		v.Below = append(v.Below, headline)
	default:
		v.Summary, v.Lead = headline, headline
	}
	if h.Slowest != nil {
		v.Below = append(v.Below, sanitizePhrase(h.Slowest))
	}
	if v.Lead != nil && len(o.Receivers) > len(outcome.Select(o.Receivers, outcome.Stream)) {
		v.Below = append(v.Below, makePhrase(v.Text))
	}
	return v
}

// describeWay returns the sentences about the message's way, and about its response if it is a request.
func (w *waterfall) describeWay(r *Report, o *outcome.Outcome, withTime bool) string {
	var text string
	switch {
	case len(o.Receivers) == 0:
		text = w.describeUndelivered(r, o)
	case withTime && w.end > 0:
		text = w.describeReceivers(o) + " It took " + wording.Latency(w.end) + " in all."
	default:
		text = w.describeReceivers(o)
	}
	response := w.response
	if response == nil || w.isShownAsMark(response) {
		return text
	}
	if response.Outcome == watch.NoResponders && len(o.Receivers) == 0 && (o.IsUndelivered() || isStopped(r.Explanation)) {
		return text
	}
	text += " " + SanitizeText(outcome.DescribeResponse(response))
	if response.Stray != nil {
		text += " " + wording.Capitalize(SanitizeText(outcome.DescribeStray(response.Stray))) + "."
	}
	return text
}

// describeReceivers says how many clients and streams received the message.
func (w *waterfall) describeReceivers(o *outcome.Outcome) string {
	clients, streams := len(outcome.Select(o.Receivers, outcome.Client)), len(outcome.Select(o.Receivers, outcome.Stream))
	lost, unconfirmed := len(o.ListLosses()), len(outcome.Select(o.Unseen, outcome.Stream))
	var others []string // receivers that cannot be counted
	for _, end := range outcome.Select(o.Receivers, outcome.MQTTStore, outcome.API) {
		others = append(others, "the "+end.Name)
	}
	for _, end := range outcome.Select(o.Receivers, outcome.Domain) {
		others = append(others, "receivers inside "+SanitizeText(end.Name))
	}
	var to []string
	if clients > 0 {
		to = append(to, receiverCountQualifier(o)+wording.Count(clients, "client"))
	}
	if streams > 0 {
		to = append(to, wording.Count(streams, "stream"))
	}
	to = append(to, abbreviateNames(others)...)
	text := "Delivered to " + wording.JoinWithAnd(to)
	if w.traceOnly {
		text = "Would be delivered to " + wording.JoinWithAnd(to)
	}
	if lost > 0 {
		text += ", but not to " + wording.Count(lost, "other")
	}
	if unconfirmed > 0 {
		text += "; not confirmed by " + wording.Count(unconfirmed, "stream")
	}
	return text + "."
}

// describeUndelivered says why the trace shows no receiver, as far as that is known.
func (w *waterfall) describeUndelivered(r *Report, o *outcome.Outcome) string {
	if why := r.Explanation; isStopped(why) {
		return notDeliveredSentence(why.Rule, why.Because.Text)
	}
	if o.IsPartial() {
		end := &o.Unseen[0]
		if s := w.findRow(end); s != nil && s.Fault == nil && end.Place == outcome.Stream {
			return wording.Capitalize(plainText(s.Phrase)) + "."
		}
		return "Whether anybody got it is unknown: " + SanitizeText(end.DescribeUnseen()) + "."
	}
	end := o.FindMainFailure()
	switch s := w.findRow(end); {
	case s == nil:
		fault := describeDeadEnd(end)
		return notDeliveredSentence(fault.Rule, fault.Text)
	case s.Fault == nil: // a stream that no consumer wants it from
		return notDeliveredSentence("", plainText(s.Phrase))
	case end.Place == outcome.Stream || (end.Place == outcome.Client && s.Fault.Rule == ""): // the phrase names the receiver
		return wording.Capitalize(plainText(s.Phrase)) + ": " + s.Fault.Text + "."
	default:
		return notDeliveredSentence(s.Fault.Rule, s.Fault.Text)
	}
}

// isStopped reports whether an explanation, which may be nil, names the rule that stops the message.
func isStopped(why *explain.Answer) bool {
	return why != nil && why.Verdict == explain.NotDelivered && why.Because != nil
}

// findRow returns the row that shows the event at the end of a path, or nil.
func (w *waterfall) findRow(end *outcome.End) *waterfallRow {
	if i := slices.IndexFunc(w.steps, func(s waterfallRow) bool { return s.event == end.Event }); i >= 0 && end.Event != nil {
		return &w.steps[i]
	}
	return nil
}

func notDeliveredSentence(rule explain.Rule, text string) string {
	head := string(explain.NotDelivered)
	if rule != "" {
		head += " (" + string(rule) + ")"
	}
	return wording.Capitalize(head) + ": " + SanitizeText(text) + "."
}

// appliedRules returns the configuration rules that affected the message's delivery. If the only such rule is the one
// that stopped the message, it is left out, because the top of the page already shows it.
func appliedRules(why *explain.Answer) (list []explain.Step) {
	list = slices.Clone(why.Steps)
	for _, r := range why.Receivers {
		if r.Refused != "" && (why.Because == nil || len(why.Receivers) > 1) {
			list = append(list, explain.Step{Text: r.Who + " does not get it: " + r.Refused, At: r.At})
		}
	}
	if why.Because != nil && len(why.Steps) > 0 {
		list = append(list, *why.Because)
	}
	for _, n := range why.Notes {
		if why.Because == nil || n != *why.Because {
			list = append(list, n)
		}
	}
	list = append(list, why.Unknown...)
	for i := range list {
		list[i] = explain.Step{Text: SanitizeText(list[i].Text), At: SanitizeText(list[i].At)}
	}
	return list
}

// receiverCountQualifier returns "at least " if the trace lacks a server, or some events of one, and "" otherwise.
func receiverCountQualifier(o *outcome.Outcome) string {
	if len(outcome.Select(o.Unseen, outcome.Omitted, outcome.Gap, outcome.MissingTrace, outcome.Link)) > 0 {
		return "at least "
	}
	return ""
}

// notes returns warnings about clock skew and about missing or truncated traces.
func (w *waterfall) notes(r *Report) (notes []string) {
	if len(w.Skewed) > 0 {
		var names []string
		for _, n := range w.Skewed {
			names = append(names, SanitizeText(n.Name()))
		}
		instead := "the order, and the time spent on the server itself (+)."
		if len(r.ReturnTimes) > 0 {
			instead = "the order, the time spent on the server itself (+), and how soon its trace was back (within)."
		}
		notes = append(notes, fmt.Sprintf("The clocks of %s differ, so the time between them is unknown. Shown instead are %s",
			wording.JoinWithAnd(append(abbreviateNames(names), SanitizeText(r.Root.Name()))), instead))
	}
	for _, text := range r.Unseen {
		notes = append(notes, SanitizeText(text))
	}
	var missing []string
	r.Root.WalkWithResponses(func(n *link.Node) {
		if n.Missing && !n.IsGap() {
			missing = append(missing, SanitizeText(n.Name()))
		}
		if omitted := n.Message.OmittedEvents; omitted > 0 {
			notes = append(notes, fmt.Sprintf("%s left out %s to keep its trace within max_payload: there are more receivers than are shown.",
				SanitizeText(n.Name()), wording.Count(omitted, "event")))
		}
	})
	if len(missing) > 0 {
		notes = append(notes, fmt.Sprintf("No trace came from %s.", wording.JoinWithAnd(abbreviateNames(missing))))
	}
	if r.NumUnlinked > 0 {
		notes = append(notes, wording.Count(r.NumUnlinked, "trace")+" had no place on the way and is not shown.")
	}
	return notes
}

// abbreviateNames sorts and deduplicates names. If the list is long, it replaces all but the first few names with an
// entry such as "3 more".
func abbreviateNames(names []string) []string {
	const most = 5
	slices.Sort(names)
	names = slices.Compact(names)
	if more := len(names) - most; more > 1 {
		names = append(names[:most:most], fmt.Sprintf("%d more", more))
	}
	return names
}

// secretHeaderName matches the names of headers whose values are hidden, because trace pages are often shared with
// other people.
var secretHeaderName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)auth|cookie|key|pass|secret|token`)
})

// headers returns the headers of the message, except those that request the trace.
func headers(r *Report) (list []header) {
	h := r.Root.Message.Request.Header
	for _, name := range slices.SortedFunc(maps.Keys(h), func(a, b string) int {
		return cmp.Or(cmp.Compare(strings.ToLower(a), strings.ToLower(b)), cmp.Compare(a, b))
	}) {
		if strings.HasPrefix(name, "Nats-Trace-") || strings.HasPrefix(name, "Midge-Trace-") || name == trace.AcceptEncodingHeader {
			continue
		}
		for _, value := range h[name] {
			if secretHeaderName().MatchString(name) {
				value = "(not shown)"
			}
			list = append(list, header{SanitizeText(name), SanitizeText(value)})
		}
	}
	return list
}
