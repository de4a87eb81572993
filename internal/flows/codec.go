package flows

// This file has the compact form of a Report, in which steps are kept and servers answer each other. All is written as
// uvarints, in the order of the fields. A text that has occurred before is replaced by its number.

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// MaxTextBytes is the length to which names and subjects are cut.
const MaxTextBytes = 256

const (
	codecVersion = 1
	// maxDecodedFlows leaves room for the Other of many accounts.
	maxDecodedFlows = 10 * MaxFlows
)

var errMalformed = errors.New("malformed flows")

// Encode returns the compact form of r.
func (r *Report) Encode() []byte {
	c := codec{data: []byte{codecVersion}, numbers: make(map[string]uint64)}
	c.report(r)
	return c.data
}

// Decode is the inverse of Report.Encode. It ignores what follows the report, so that a later release can add to it.
func Decode(data []byte) (*Report, error) {
	if len(data) == 0 || data[0] != codecVersion {
		return nil, errMalformed
	}
	c, r := codec{data: data[1:], isReading: true}, new(Report)
	c.report(r)
	if c.hasFailed {
		return nil, errMalformed
	}
	return r, nil
}

// codec writes or reads the values that it is given, so that one function describes both directions.
type codec struct {
	data                 []byte // written so far, or still to be read
	isReading, hasFailed bool
	numbers              map[string]uint64 // of the texts that were written, from 1
	texts                []string          // that were read
}

func (c *codec) report(r *Report) {
	c.time(&r.Since)
	c.time(&r.Until)
	transferList(c, &r.Flows, maxDecodedFlows, c.flow)
	transferList(c, &r.Paths, maxPaths, func(p *Path) {
		c.text(&p.Kind, &p.Domain, &p.From.Account, &p.From.Subject, &p.From.Stream, &p.To.Account, &p.To.Subject, &p.To.Stream)
	})
	transferList(c, &r.Marks, maxMarks, func(m *Mark) {
		c.time(&m.Time)
		c.text(&m.Kind, &m.Server, &m.Account, &m.Name, &m.Domain)
		c.flag(&m.ByUser)
	})
	transferList(c, &r.Total, maxPoints, c.point)
	for _, names := range []*[]string{&r.Servers, &r.Unanswered, &r.NotCounted} {
		transferList(c, names, maxServers, func(name *string) { c.text(name) })
	}
	c.flag(&r.Shortened)
	c.flag(&r.Restricted)
	if c.isReading && len(c.data) == 0 { // 0.7.0 ends here
		r.inferDeclared()
		return
	}
	for i := range r.Flows[:min(len(r.Flows), maxDecodedFlows)] {
		c.patternAndInterest(&r.Flows[i])
		c.failuresAndPast(&r.Flows[i])
	}
	c.facts(&r.Facts)
}

func (c *codec) failuresAndPast(f *Flow) {
	c.failures(&f.Failures)
	for i := range f.Instances[:min(len(f.Instances), MaxInstances+1)] {
		c.failures(&f.Instances[i].Failures)
	}
	hasPast := f.Past != nil
	c.flag(&hasPast)
	if !hasPast {
		return
	}
	if c.isReading {
		f.Past = new(Past)
	}
	p := f.Past
	c.counts(&p.Usual)
	c.failures(&p.Usual.Failures)
	for _, t := range [...]*time.Time{&p.Since, &p.Last, &p.ChangedAt, &p.FailingSince} {
		c.time(t)
	}
	transferInteger(c, &p.Length, math.MaxInt64)
	transferInteger(c, &p.Pause, math.MaxInt64/(2*SlowFactor))
	c.flag(&p.IsConnected)
}

func (c *codec) failures(f *Failures) {
	hasAny := *f != Failures{}
	c.flag(&hasAny)
	if !hasAny {
		return
	}
	for _, n := range f.counters() {
		c.number(n)
	}
	transferInteger(c, &f.RejectedCode, math.MaxUint16)
	transferInteger(c, &f.FailedCode, math.MaxUint16)
}

// facts transfers JSON, because facts are few and never stored, and their texts are long.
func (c *codec) facts(list *[]Fact) {
	if !c.isReading {
		text, _ := json.Marshal(*list) // it has no value that fails
		c.data = field.AppendText(c.data, text)
		return
	}
	text, rest, _ := field.CutText(c.data)
	c.data = rest
	if json.Unmarshal(text, list) != nil || len(*list) > maxFacts {
		c.hasFailed = true
	}
}

func (c *codec) patternAndInterest(f *Flow) {
	c.text(&f.Declared)
	c.flag(&f.IsExact)
	c.flag(&f.IsFolded)
	c.signed(&f.BacklogGrowth)
	transferList(c, &f.Interest, MaxInterest, func(x *Interest) {
		c.text(&x.Account, &x.Stream)
		transferInteger(c, &x.ID, math.MaxUint32)
		transferInteger(c, &x.Form, math.MaxUint32)
		c.flag(&x.IsKept)
		c.number(&x.Messages)
		transferInteger(c, &x.Start, math.MaxUint32)
		transferInteger(c, &x.End, math.MaxUint32)
	})
}

// inferDeclared sets the patterns of a report that has none. A "*" in a subscription may stand for an id in a subject
// without wildcards, so most such subscriptions do not count as declared.
func (r *Report) inferDeclared() {
	declared := make(map[string][]string) // by account
	for i := range r.Flows {
		f := &r.Flows[i]
		_, rest, _ := strings.Cut(f.Subject, ".")
		hasOneWord := rest != "" && strings.Trim(rest, "*.") == ""
		if f.Role == Receive && f.Subject != Other && (f.Queue != "" || hasOneWord || strings.HasSuffix(f.Subject, ">")) {
			f.Declared = f.Subject
			declared[f.Account] = append(declared[f.Account], f.Subject)
		}
	}
	for i := range r.Flows {
		f := &r.Flows[i]
		for _, pattern := range declared[f.Account] {
			isBetter := f.Declared == "" || subject.IsMoreSpecific(pattern, f.Declared)
			if f.Role == Send && HasWord(pattern) && isBetter && subject.IsSubset(f.Subject, pattern) {
				f.Declared = pattern
			}
		}
	}
}

func (c *codec) flow(f *Flow) {
	c.text(&f.Account, (*string)(&f.Role), &f.Client, &f.Subject, &f.Queue, &f.Stream, &f.Consumer, &f.Domain, &f.AccountName)
	if f.Role != Send && f.Role != Receive && f.Role != Consume {
		c.hasFailed = true
	}
	c.flag(&f.ByUser)
	c.counts(&f.Counts)
	c.histogram(new(Histogram)) // 0.7.0 has the waits of the first half of a period here
	transferList(c, &f.Series, maxPoints, c.point)
	transferList(c, &f.Instances, MaxInstances+1, func(x *InstanceCounts) {
		c.text(&x.Server, &x.Name)
		c.number(&x.CID)
		isWhole := !c.isReading && len(f.Instances) == 1 && reflect.DeepEqual(&x.Counts, &f.Counts) // as for most flows
		c.flag(&isWhole)
		if !isWhole || len(f.Instances) > 1 {
			c.counts(&x.Counts)
		} else if c.isReading {
			x.Counts.Add(f.Counts)
		}
	})
}

func (c *codec) point(p *Point) {
	c.time(&p.Time)
	transferInteger(c, &p.Length, Retention)
	c.counts(&p.Counts)
}

func (c *codec) counts(n *Counts) {
	for _, v := range [...]*uint64{&n.Messages, &n.Bytes, &n.Dropped, &n.Requests, &n.Errors, &n.Ignored} {
		c.number(v)
	}
	c.histogram(&n.Took)
	c.histogram(&n.Waited)
	c.flag(&n.Sampled)
}

func (c *codec) histogram(h *Histogram) {
	transferList(c, &h.Counts, lastBucket+1, c.number)
	if len(h.Counts) == 0 {
		return
	}
	transferInteger(c, &h.First, lastBucket+1-len(h.Counts))
}

func (c *codec) number(v *uint64) {
	if !c.isReading {
		c.data = binary.AppendUvarint(c.data, *v)
		return
	}
	n, size := binary.Uvarint(c.data)
	if size <= 0 {
		c.hasFailed = true
		return
	}
	*v, c.data = n, c.data[size:]
}

func transferInteger[T ~int | ~int64 | ~uint32 | ~uint16](c *codec, v *T, limit T) {
	n := uint64(*v)
	c.number(&n)
	switch {
	case !c.isReading:
	case n > uint64(limit):
		c.hasFailed = true
	default:
		*v = T(n)
	}
}

// transferList grows a list only by the elements that it has read, so a false length costs no memory.
func transferList[T any](c *codec, list *[]T, limit int, element func(*T)) {
	n := min(len(*list), limit)
	transferInteger(c, &n, limit)
	for i := 0; i < n && !(c.isReading && c.hasFailed); i++ {
		if c.isReading {
			*list = append(*list, *new(T))
		}
		element(&(*list)[i])
	}
}

func (c *codec) signed(v *int64) {
	n := uint64(*v)
	c.number(&n)
	if c.isReading {
		*v = int64(n)
	}
}

func (c *codec) flag(b *bool) {
	n := toNumber(*b)
	c.number(&n)
	if c.isReading {
		*b = n != 0
	}
}

// time transfers milliseconds since 1970, and 0 for the zero time.
func (c *codec) time(t *time.Time) {
	const year9000 = 221_845_392_000_000 // JSON has no room for much more
	ms := max(t.UnixMilli(), 0)
	transferInteger(c, &ms, year9000)
	if c.isReading && ms != 0 {
		*t = time.UnixMilli(ms).UTC()
	}
}

func (c *codec) text(texts ...*string) {
	for _, s := range texts {
		if c.isReading {
			*s = c.readText()
		} else {
			c.writeText(*s)
		}
	}
}

func (c *codec) writeText(s string) {
	n := c.numbers[s]
	c.number(&n)
	if n == 0 {
		c.numbers[s] = uint64(len(c.numbers) + 1)
		c.data = field.AppendText(c.data, strings.ToValidUTF8(s[:min(len(s), MaxTextBytes)], "?"))
	}
}

func (c *codec) readText() string {
	n := 0
	transferInteger(c, &n, len(c.texts))
	if n > 0 {
		return c.texts[n-1]
	}
	text, rest, ok := field.CutText(c.data)
	if !ok || len(text) > MaxTextBytes {
		c.hasFailed = true
		return ""
	}
	c.data, c.texts = rest, append(c.texts, string(text))
	return c.texts[len(c.texts)-1]
}
