package tracepage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// makePhrase builds a phrase from arguments that alternate between fixed text and names from the trace, beginning with
// fixed text. If a name is empty, the fixed text before it is omitted too.
func makePhrase(parts ...string) (phrase outcome.Phrase) {
	for i := 0; i < len(parts); i += 2 {
		if i+1 == len(parts) && parts[i] != "" {
			return phrase.Add(parts[i])
		}
		if i+1 < len(parts) && parts[i+1] != "" {
			phrase = append(phrase, outcome.Part{Text: parts[i]}, outcome.Part{Text: SanitizeText(parts[i+1]), Name: true})
		}
	}
	return phrase
}

// bar is a time span in the waterfall chart. From and Width are in thousandths of the chart's total duration.
type bar struct {
	Class       string // CSS class
	From, Width int
}

// waterfallRow is one row of the waterfall chart.
type waterfallRow struct {
	Visit   int              // index of the server visit, in waterfall.visits, during which the step happened
	Arrival bool             // the step is the message's arrival at a server
	Icon    string           // kind of step, such as "client" or "stream"
	Label   string           // short form of Phrase, for the drawing
	Phrase  outcome.Phrase   // description of the step
	Fault   *deliveryFailure // why the step failed, or nil
	Warning string           // why the trace ends although the message went on
	Depth   int              // nesting level, for indentation
	Hop     string           // transit time from the previous server
	At      string           // time since the message entered the first server
	Bars    []bar
	Mark    string // says that the publisher has got a stream's response

	event *trace.Event // the event that the row shows, or nil
}

// maxIndent is the deepest level of indentation that the style sheet defines.
const maxIndent = 5

// Indent returns the step's indentation level.
func (s *waterfallRow) Indent() int { return min(s.Depth, maxIndent) }

// iconClass returns the CSS class of the step's icon.
func (s *waterfallRow) iconClass() string {
	if s.Fault != nil {
		return "fault"
	}
	return s.Icon
}

// waterfall is the timeline chart of a trace. It has a step for each arrival at a server and for each event on that
// server.
type waterfall struct {
	*timeline.Clocks
	visits      []serverVisit
	end         time.Duration // time of the last event
	axis        timeline.Axis
	traceOnly   bool
	explanation *explain.Answer
	response    *watch.Response // nil unless the message is a request
	steps       []waterfallRow
}

func newWaterfall(r *Report) *waterfall {
	w := &waterfall{Clocks: timeline.NewClocks(r.Root, r.ReturnTimes), traceOnly: !r.Delivered, explanation: r.Explanation}
	w.visits, w.response = collectVisits(r.Root, w.Clocks), r.judgeResponse()
	for i := range w.visits {
		w.end = max(w.end, w.findDeparture(&w.visits[i]))
	}
	w.axis = timeline.NewAxis(w.end)
	for i := range w.visits {
		w.addResponderRow(i)
		w.addArrivalRow(i)
		w.addEventRows(i)
	}
	return w
}

// findDeparture returns the time of the last event of a visit.
func (w *waterfall) findDeparture(v *serverVisit) time.Duration {
	last := v.At
	for i := 0; v.node != nil && i < len(v.node.Message.Events); i++ {
		last = max(last, w.EventTime(v.node, &v.node.Message.Events[i]))
	}
	return last
}

// addEventRows adds a step for each event on the ith server of the message's path, in chronological order. Forwards to
// other servers are skipped, because they appear as arrival steps.
func (w *waterfall) addEventRows(i int) {
	v := &w.visits[i]
	if v.node == nil {
		return
	}
	var own []*trace.Event
	for j := range v.node.Message.Events {
		if e := &v.node.Message.Events[j]; e.Type != trace.InType && !isForwardToServer(e) {
			own = append(own, e)
		}
	}
	slices.SortStableFunc(own, func(a, b *trace.Event) int {
		return cmp.Compare(timeline.SinceArrival(v.node, a), timeline.SinceArrival(v.node, b))
	})
	for _, e := range own {
		s := w.rowForEvent(e)
		if v.isOpaqueDomain() && s.Icon == "client" && s.Fault == nil {
			s.Icon = "inside"
			s.Label = "receivers inside"
			s.Phrase = makePhrase(w.deliveryVerb()+" clients or streams inside", v.server())
		}
		s.Visit, s.Depth = i, v.depth+1
		at, from := w.EventTime(v.node, e), w.EventTime(v.node, e)
		if e.Type == trace.JetStreamType {
			from = v.At // a stream's bar starts at the message's arrival and ends at the event
		}
		if isAcknowledged(v.node, e) {
			s.Mark = "acknowledged"
			if e.Error != "" {
				s.Mark = "publisher told"
			}
		}
		s.At = w.timeText(v, at)
		s.Bars = []bar{w.bar(s.iconClass(), from, at)}
		w.steps = append(w.steps, s)
	}
	w.addMQTTStores(i)
	w.addTraceEndRow(i)
	w.addResponseDropRow(i)
}

// addTraceEndRow adds a step that explains why the trace ends at the ith server, unless one of the server's events
// already does.
func (w *waterfall) addTraceEndRow(i int) {
	v := &w.visits[i]
	end := outcome.FindEnding(v.node)
	if end == nil {
		return
	}
	label, line := end.DescribeEnding()
	s := waterfallRow{Visit: i, Depth: v.depth + 1, Icon: "quiet", Label: label, Phrase: makePhrase(SanitizeText(line))}
	switch end.Place {
	case outcome.API:
		s.Icon = "api"
	case outcome.Nowhere:
		s.Fault = describeDeadEnd(end)
	}
	// Prefer the reason given by midge explain, which has more information than the trace.
	if why := w.explanation; isStopped(why) && (end.Place == outcome.Nowhere || end.Place == outcome.Account) {
		s.Fault = &deliveryFailure{why.Rule, string(why.Rule), SanitizeText(why.Because.Text)}
	}
	if s.Fault != nil {
		s.Icon = "fault"
		s.Label = "goes nowhere"
		s.Phrase = makePhrase("went no further")
	}
	w.steps = append(w.steps, s)
}

// addArrivalRow adds the step for the message's arrival at the ith server of its path.
func (w *waterfall) addArrivalRow(i int) {
	v := &w.visits[i]
	s := waterfallRow{Visit: i, Arrival: true, Icon: "server", Label: v.server(), Depth: v.depth, Fault: v.fault, event: v.via}
	by := ""
	if v.via != nil {
		by = "by " + v.via.Kind.String()
	}
	s.Phrase = makePhrase("", v.server(), "in cluster", v.cluster, by)
	if v.isOpaqueDomain() {
		s.Phrase = makePhrase("opaque domain", v.server(), by)
	}
	switch {
	case v.fault != nil:
		s.Icon = "fault"
		s.Phrase = makePhrase("not sent on to", v.server(), by)
	case v.isDomainWithoutTrace():
		s.Phrase = makePhrase("gap: a domain that shows no trace")
		if d, ok := v.node.TimeSpent(); ok && len(w.Skewed) == 0 {
			s.Bars = append(s.Bars, w.bar("gap", v.At, v.At+min(d, w.end-v.At)))
		}
	case v.node == nil && v.via.Error != trace.DeliveredNoSupport && trace.IsWarning(v.via.Error):
		s.Warning = v.via.Error
	case v.node == nil:
		s.Phrase = s.Phrase.Add("(it cannot trace: what it did is not known)")
	case v.node.Missing:
		s.Phrase = s.Phrase.Add("(no trace came from it)")
	default:
		s.Phrase = append(s.Phrase, mqttPhrase(v.node.Message.Ingress().MQTT)...)
		s.event = v.node.Message.Ingress()
		s.Fault = deliveryFailureOf(s.event)
		if s.Fault != nil {
			s.Phrase = s.Phrase.Add("refused the message")
		}
	}
	if (v.isOpaqueDomain() || v.isDomainWithoutTrace()) && w.formatTimeInDomain(v) != "" {
		s.Phrase = s.Phrase.Add("(" + w.formatTimeInDomain(v) + ")")
	}
	if d, ok := v.transitTime(); ok {
		s.Hop = wording.Latency(d)
		s.Bars = append(s.Bars, w.bar("travel", v.SentAt, v.At))
	}
	s.At = w.timeText(v, v.At)
	if v.node != nil && !v.node.Missing {
		s.Bars = append(s.Bars, w.bar("server", v.At, w.findDeparture(v)))
	}
	w.steps = append(w.steps, s)
}

// timeText formats the time of an event during visit v. If the server's clock is wrong, the time is shown relative to
// the message's arrival at that server, and the arrival time is shown as an upper bound.
func (w *waterfall) timeText(v *serverVisit, at time.Duration) string {
	if v.TimeKnown {
		return wording.Latency(at)
	}
	if v.node == nil || v.node.Missing || v.node.Message.Ingress().Time.IsZero() {
		return ""
	}
	if at > v.At {
		return "+ " + wording.Latency(at-v.At)
	}
	if back, ok := w.ReturnTimes[v.node.Hop]; ok && !v.isOnWayBack {
		return "within " + wording.Latency(back)
	}
	return "?"
}

// bar returns the chart bar for a time span. Bars have a minimum width, so that very short spans remain visible.
func (w *waterfall) bar(class string, from, to time.Duration) bar {
	const whole, least = 1000, 5
	if w.end <= 0 {
		return bar{class, 0, least}
	}
	scale := func(d time.Duration) int { return int(w.axis.Position(d) * whole) }
	width := max(least, scale(to)-scale(from))
	return bar{class, min(scale(from), whole-width), width}
}

// rowForEvent returns the step for an event. The event must not be a forward to another server.
func (w *waterfall) rowForEvent(e *trace.Event) waterfallRow {
	s := waterfallRow{Fault: deliveryFailureOf(e), event: e}
	switch e.Type {
	case trace.MappingType:
		s.Icon = "mapping"
		s.Label = e.To
		s.Phrase = makePhrase("mapped to", e.To)
	case trace.ServiceImportType, trace.StreamExportType:
		s.Icon = "account"
		s.Label = e.Account
		s.Phrase = makePhrase("crosses into account", e.Account, "as", e.To)
	case trace.JetStreamType:
		s.Icon = "stream"
		s.Label = e.Stream
		s.Phrase = append(w.storedPhrase(e), storageDetailPhrase(e)...)
	default:
		w.fillDeliveryRow(&s, e)
	}
	return s
}

// storedPhrase describes what a stream did with the message.
func (w *waterfall) storedPhrase(e *trace.Event) outcome.Phrase {
	s := outcome.JudgeStorage(e, w.traceOnly)
	if s == outcome.IsStored || s == outcome.WouldStore {
		return makePhrase(s.Before, e.Stream, s.After, e.StoredSubject)
	}
	return makePhrase(s.Before, e.Stream, s.After)
}

func (w *waterfall) deliveryVerb() string {
	if w.traceOnly {
		return "would go to"
	}
	return "delivered to"
}

// fillDeliveryRow fills in s with the description of a delivery to a client.
func (w *waterfall) fillDeliveryRow(s *waterfallRow, e *trace.Event) {
	name := cmp.Or(e.Name, fmt.Sprintf("%v %d", e.Kind, e.CID))
	verb := w.deliveryVerb()
	s.Icon, s.Label = "client", name
	if s.Fault != nil {
		verb = "not delivered to"
	}
	if e.Queue != "" {
		s.Icon = "queue"
	}
	s.Phrase = makePhrase(verb, name, "in queue group", e.Queue, "in account", e.Account, "by subscription", e.Subscription)
	s.Phrase = append(s.Phrase, mqttPhrase(e.MQTT)...)
}
