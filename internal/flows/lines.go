package flows

// This file joins the flows of a report into lines, by what their servers have recorded; see interest.go.

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// maxLines limits the lines of a report. A subject with n publishers and n subscribers has n² of them.
const maxLines = 5000

// CutGetPrefix returns what follows the verb if subj reads a message from a stream, which is first that stream's name.
func CutGetPrefix(subj []byte) ([]byte, bool) {
	request := TrimAPIPrefix(subj)
	if len(request) == len(subj) {
		return nil, false
	}
	if rest, isGet := bytes.CutPrefix(request, []byte("DIRECT.GET.")); isGet {
		return rest, true
	}
	return bytes.CutPrefix(request, []byte("STREAM.MSG.GET."))
}

// TrimAPIPrefix removes "$JS.API." or "$JS.DOMAIN.API." from the start of subj.
func TrimAPIPrefix(subj []byte) []byte {
	rest, isJetStream := bytes.CutPrefix(subj, []byte("$JS."))
	if !isJetStream {
		return subj
	}
	if !bytes.HasPrefix(rest, []byte("API.")) {
		_, rest, _ = cutToken(rest)
	}
	if request, isAPI := bytes.CutPrefix(rest, []byte("API.")); isAPI {
		return request
	}
	return subj
}

// findStreamOfGet returns the stream from which the requests on a pattern read, or "".
func findStreamOfGet(pattern string) string {
	rest, isGet := CutGetPrefix([]byte(pattern))
	stream, _, _ := cutToken(rest)
	if !isGet || bytes.ContainsAny(stream, "*>") {
		return ""
	}
	return string(stream)
}

// Line says that messages have gone from one flow or stream to another. A stream's Key has only Account and Stream.
type Line struct {
	From Key `json:"from"`
	To   Key `json:"to"`
	// Messages is an estimate if several flows share a subscription's subject and queue.
	Messages uint64 `json:"messages"`
}

// Finish makes the sum of all servers' reports the answer for a user: it folds words, and replaces the Interest of the
// flows, and the flows of the streams themselves, by Lines.
func (r *Report) Finish() {
	r.removeNamedWorkers()
	r.foldWords()
	j := newJoiner(r)
	for i := range r.Flows {
		j.addLinesOf(&r.Flows[i])
	}
	r.Lines = j.listLines()
	r.Shortened = r.Shortened || j.isFull
	r.Flows = slices.DeleteFunc(r.Flows, func(f Flow) bool { return f.IsOfStream() })
	for i := range r.Flows {
		r.Flows[i].Interest = nil
	}
}

// removeNamedWorkers removes the flows of OtherAccounts whose workers the report has anyway.
func (r *Report) removeNamedWorkers() {
	isNamed := make(map[Key]bool)
	for i := range r.Flows {
		if f := &r.Flows[i]; f.Role == Consume && f.StreamAccount() != f.Account {
			isNamed[Key{Account: f.StreamAccount(), Role: Consume, Client: OtherAccounts, Stream: f.Stream, Consumer: f.Consumer}] = true
		}
	}
	r.Flows = slices.DeleteFunc(r.Flows, func(f Flow) bool { return isNamed[f.Key] })
}

// StreamAccount returns the account of the stream of a flow with the role Consume.
func (f *Flow) StreamAccount() string {
	if len(f.Interest) == 0 {
		return f.Account
	}
	return cmp.Or(f.Interest[0].Account, f.Account)
}

// subscription identifies the subscriptions that have one subject and queue, or with an id of 0 one form.
type subscription struct {
	account  string
	id, form uint32
}

func subscriptionOf(account string, x Interest) subscription {
	return subscription{cmp.Or(x.Account, account), x.ID, x.Form}
}

// receiver is a flow, and when it has got messages through one subscription.
type receiver struct {
	*Flow
	Span
}

// joiner finds the lines of a report.
type joiner struct {
	receivers map[subscription][]receiver
	byForm    map[subscription][]receiver // each id is 0
	streams   map[subscription][]Key
	imports   map[subscription][]subscription
	origins   map[[2]Key]Key // by a mirror or source, and its origin's name in that stream's account

	lines  map[[2]Key]uint64
	isFull bool
}

func newJoiner(r *Report) *joiner {
	j := &joiner{
		receivers: make(map[subscription][]receiver), byForm: make(map[subscription][]receiver), streams: make(map[subscription][]Key),
		imports: make(map[subscription][]subscription), origins: make(map[[2]Key]Key), lines: make(map[[2]Key]uint64),
	}
	for i := range r.Flows {
		if f := &r.Flows[i]; f.Role == Receive && !f.IsOfStream() && f.Messages > f.Dropped {
			j.addReceiver(f)
		}
	}
	at := func(p Place) subscription { return subscriptionOf(p.Account, NewInterest("", p.Subject, "")) }
	for _, p := range r.Paths {
		to := Key{Account: p.To.Account, Stream: p.To.Stream}
		switch p.Kind {
		case PathStream:
			j.streams[at(p.From)] = append(j.streams[at(p.From)], to)
		case PathImport:
			j.imports[at(p.From)] = append(j.imports[at(p.From)], at(p.To))
		case PathMirror, PathSource:
			j.origins[[2]Key{to, {Account: to.Account, Stream: p.From.Stream}}] = Key{Account: p.From.Account, Stream: p.From.Stream}
		}
	}
	return j
}

func (j *joiner) addReceiver(f *Flow) {
	for _, x := range f.Interest {
		s := subscriptionOf(f.Account, x)
		j.receivers[s] = append(j.receivers[s], receiver{f, x.Span})
		s.id = 0
		if list := j.byForm[s]; len(list) > 0 && list[len(list)-1].Flow == f {
			list[len(list)-1].add(x.Span)
		} else {
			j.byForm[s] = append(list, receiver{f, x.Span})
		}
	}
}

func (j *joiner) addLinesOf(f *Flow) {
	own := f.Key
	if f.IsOfStream() {
		own = Key{Account: f.Account, Stream: f.Stream}
	}
	switch {
	case f.Role == Consume && f.Stream != Other:
		j.add(Key{Account: f.StreamAccount(), Stream: f.Stream}, own, f.Messages)
	case f.Role == Receive && f.IsOfStream():
		for _, x := range f.Interest {
			origin := Key{Account: f.Account, Stream: x.Stream}
			j.add(cmp.Or(j.origins[[2]Key{own, origin}], origin), own, x.Messages)
		}
	case f.Role == Send:
		for to, n := range j.listDestinations(f) {
			j.add(own, to, n)
		}
		if stream := findStreamOfGet(f.Subject); stream != "" {
			j.add(Key{Account: f.Account, Stream: stream}, own, f.Messages-min(f.Errors, f.Messages))
		}
	}
}

// listDestinations returns how many of the messages of f each flow and stream has got.
func (j *joiner) listDestinations(f *Flow) map[Key]uint64 {
	bySubscription := make(map[subscription]Interest)
	acknowledged := make(map[Key]uint64)
	for _, x := range f.Interest {
		s := subscriptionOf(f.Account, x)
		if x.Stream != "" {
			acknowledged[Key{Account: s.account, Stream: x.Stream}] += x.Messages
			continue
		}
		// The hub of a leafnode applies its imports where the publisher's server does not see it.
		for _, s := range append([]subscription{s}, j.imports[s]...) {
			if x.Messages > bySubscription[s].Messages {
				bySubscription[s] = x
			}
		}
	}
	got := make(map[Key]uint64)
	for s, x := range bySubscription {
		for _, stream := range j.streams[s] {
			got[stream] += x.Messages
		}
		j.addShares(got, selectPresent(j.findReceivers(s), x.Span), x.Messages)
	}
	for stream, n := range acknowledged {
		got[stream] = max(got[stream], n)
	}
	return got
}

// findReceivers returns the flows of a subscription. If either side has had too many to tell apart, the form decides,
// unless several flows have it.
func (j *joiner) findReceivers(s subscription) []receiver {
	if list := j.receivers[s]; list != nil && s.id != 0 {
		return list
	}
	form := subscription{account: s.account, form: s.form}
	if list := j.byForm[form]; len(list) == 1 && (s.id == 0 || j.receivers[form] != nil) {
		return list
	}
	return nil
}

// selectPresent returns the receivers that had messages while they were sent. If there is none, the messages may have
// been on their way when a step ended.
func selectPresent(receivers []receiver, sent Span) (present []receiver) {
	for _, slack := range [...]uint32{0, 1} {
		present = slices.DeleteFunc(slices.Clone(receivers), func(r receiver) bool { return !r.overlaps(sent, slack) })
		if len(present) > 0 {
			break
		}
	}
	return present
}

// addShares adds n messages to the receivers of one subscription. The members of a queue group divide them.
func (j *joiner) addShares(got map[Key]uint64, receivers []receiver, n uint64) {
	var all uint64
	for _, f := range receivers {
		all += f.Messages
	}
	left := n
	for _, f := range receivers {
		share := n
		if f.Queue != "" {
			share = min(uint64(float64(left)*float64(f.Messages)/float64(all)+0.5), left)
			left -= share
			all -= f.Messages
		}
		if share > f.Dropped { // otherwise these may be the very messages that its permissions have denied
			got[f.Key] = min(got[f.Key]+share, f.Messages)
		}
	}
}

func (j *joiner) add(from, to Key, messages uint64) {
	ends := [2]Key{from, to}
	if len(j.lines) >= maxLines && j.lines[ends] == 0 {
		j.isFull = true
	} else if messages > 0 {
		j.lines[ends] += messages
	}
}

func (j *joiner) listLines() (lines []Line) {
	compare := func(a, b [2]Key) int { return cmp.Or(a[0].Compare(b[0]), a[1].Compare(b[1])) }
	for _, ends := range slices.SortedFunc(maps.Keys(j.lines), compare) {
		lines = append(lines, Line{ends[0], ends[1], j.lines[ends]})
	}
	return lines
}
