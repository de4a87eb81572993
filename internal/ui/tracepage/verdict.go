package tracepage

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/explain"
	"github.com/midge-nats/midge/internal/trace/outcome"
	"github.com/midge-nats/midge/internal/trace/timeline"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// verdict is the one-sentence outcome of the message, shown at the top of the page.
type verdict struct {
	Class string // "good", "partly", "bad" or "unknown"
	Text  string // on the message's way
	At    string // position of the responsible rule in the configuration file

	IsWayGood         bool
	hasOtherReceivers bool // than streams
	// Status, Headline and Took are those of the timeline. Headline is "" unless the message was followed.
	Status   timeline.Status
	Headline string
	Took     time.Duration
	// Lead, if set, is shown in the place of Text. Below has the sentences under it.
	Lead  []phrasePart
	Below [][]phrasePart
}

// buildDeliveryVerdict says how many clients and streams received the message, or why none did.
func (w *waterfall) buildDeliveryVerdict(r *Report) verdict {
	o := outcome.Judge(r.Root)
	if len(o.Receivers) == 0 {
		return w.undeliveredVerdict(r, o)
	}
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
	v := verdict{Class: "good", Text: "Delivered to " + joinWithAnd(to), hasOtherReceivers: len(o.Receivers) > streams}
	if w.traceOnly {
		v.Text = "Would be delivered to " + joinWithAnd(to)
	}
	if lost > 0 {
		v.Class = "partly"
		v.Text += ", but not to " + wording.Count(lost, "other")
	}
	if unconfirmed > 0 {
		v.Class = "partly"
		v.Text += "; not confirmed by " + wording.Count(unconfirmed, "stream")
	}
	v.Text += "." + describeWayTime(w.end)
	return v
}

// describeWayTime returns the sentence about the duration of the message's way, with a space before it.
func describeWayTime(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return " It took " + wording.SpacedLatency(d) + " in all."
}

// undeliveredVerdict returns the verdict for a message whose trace shows no receiver, with the reason if it is known.
func (w *waterfall) undeliveredVerdict(r *Report, o *outcome.Outcome) verdict {
	if why := r.Explanation; isStopped(why) {
		return verdict{Class: "bad", Text: notDeliveredSentence(why.Rule, why.Because.Text), At: SanitizeText(why.Because.At)}
	}
	if o.IsPartial() {
		end := &o.Unseen[0]
		if s := w.findRow(end); s != nil && s.Fault == nil && !s.Arrival {
			return verdict{Class: "partly", Text: capitalize(plainText(s.Phrase)) + "."}
		}
		return verdict{Class: "partly", Text: "Whether anybody got it is unknown: " + SanitizeText(end.DescribeUnseen()) + "."}
	}
	end := o.FindMainFailure()
	switch s := w.findRow(end); {
	case s == nil:
		fault := describeDeadEnd(end)
		return verdict{Class: "bad", Text: notDeliveredSentence(fault.Rule, fault.Text)}
	case s.Fault == nil: // a stream that no consumer wants it from
		return verdict{Class: "bad", Text: notDeliveredSentence("", plainText(s.Phrase))}
	case end.Place == outcome.Stream || (end.Place == outcome.Client && s.Fault.Rule == ""): // the phrase names the receiver
		return verdict{Class: "bad", Text: capitalize(plainText(s.Phrase)) + ": " + s.Fault.Text + "."}
	default:
		return verdict{Class: "bad", Text: notDeliveredSentence(s.Fault.Rule, s.Fault.Text)}
	}
}

// isStopped reports whether an explanation, which may be nil, names the rule that stops the message.
func isStopped(why *explain.Answer) bool {
	return why != nil && why.Verdict == explain.NotDelivered && why.Because != nil
}

// findRow returns the row that shows the end of a path, or nil.
func (w *waterfall) findRow(end *outcome.End) *waterfallRow {
	for i := range w.steps {
		s := &w.steps[i]
		if s.event != end.Event {
			continue
		}
		if s.event != nil || (s.isTraceEnd && w.visits[s.Visit].node == end.Node) {
			return s
		}
	}
	return nil
}

func notDeliveredSentence(rule explain.Rule, text string) string {
	head := string(explain.NotDelivered)
	if rule != "" {
		head += " (" + string(rule) + ")"
	}
	return capitalize(head) + ": " + SanitizeText(text) + "."
}

// capitalize returns s with its first letter in upper case. That letter must be ASCII.
func capitalize(s string) string {
	n := min(len(s), 1)
	return strings.ToUpper(s[:n]) + s[n:]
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
			joinWithAnd(append(abbreviateNames(names), SanitizeText(r.Root.Name()))), instead))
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
		notes = append(notes, fmt.Sprintf("No trace came from %s.", joinWithAnd(abbreviateNames(missing))))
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
