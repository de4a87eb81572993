package flows

import (
	"cmp"
	"errors"
	"time"
)

// Request is the name, after $JS.API., of the request whose body is a Query and whose response is a Report.
// ResponseType is the "type" of that response.
const (
	Request      = "FLOWS.GET"
	ResponseType = "io.midge.flows.v1.get_response"
)

// Retention is how long flows are kept.
const Retention = 7 * 24 * time.Hour

// LongestStep is the resolution of the oldest flows.
const LongestStep = time.Hour

// OpenPeriod is how far back the symptoms of a finding may be for it to be open. Widened to whole steps, and with the
// wait for a response, that is less than a minute.
const OpenPeriod = 40 * time.Second

const (
	defaultPeriod = 5 * time.Minute
	maxPoints     = 120
)

// Query selects flows.
type Query struct {
	Since   time.Time `json:"since,omitzero"`    // five minutes before Until if it is zero
	Until   time.Time `json:"until,omitzero"`    // now if it is zero
	Account string    `json:"account,omitempty"` // empty for all that the user may see
	Detail  *Key      `json:"detail,omitempty"`  // only this flow, with its Series
	// IsFolded makes Detail include the subjects under its pattern. It is that of the flow in an earlier report.
	IsFolded bool `json:"folded,omitempty"`
	// Findings asks for those that were open in the period. Without Since and Until, that is OpenPeriod.
	Findings bool `json:"findings,omitempty"`
	// IsOpen is set by Normalize if the period has no Until. All that is open now counts then, also earlier losses.
	IsOpen bool `json:"open,omitempty"`
}

// StepAt returns the length of the steps in which flows of the given age are kept. The extra minute lets a query for
// the last hour or day have the shorter steps.
func StepAt(age time.Duration) time.Duration {
	switch {
	case age <= time.Hour+time.Minute:
		return Step
	case age <= 24*time.Hour+time.Minute:
		return 5 * time.Minute
	}
	return LongestStep
}

// Normalize fills in the defaults, and widens the period to whole steps.
func (q *Query) Normalize(now time.Time) error {
	q.IsOpen = q.IsOpen || (q.Findings && q.Until.IsZero())
	if q.IsOpen && q.Since.IsZero() {
		q.Since = now.Add(-OpenPeriod)
	}
	if q.Until.IsZero() || q.Until.After(now) {
		q.Until = now.Add(time.Nanosecond) // so that a step that begins at this moment counts
	}
	if q.Since.IsZero() {
		q.Since = q.Until.Add(-defaultPeriod)
	}
	oldest := now.Add(-Retention)
	switch {
	case !q.Since.Before(q.Until):
		return errors.New("the period is empty: it has to begin in the past, and before its end")
	case !q.Until.After(oldest):
		return errors.New("flows are kept for a week: choose a later period")
	case q.Since.Before(oldest):
		q.Since = oldest
	}
	last := StepAt(now.Sub(q.Until))
	q.Since = q.Since.Truncate(StepAt(now.Sub(q.Since))).UTC()
	q.Until = q.Until.Add(last - time.Nanosecond).Truncate(last).UTC()
	return nil
}

// IsAboutNow reports whether the period of a normalized query lasts until the given time.
func (q *Query) IsAboutNow(now time.Time) bool { return now.Sub(q.Until) < Step }

// pointLengths are multiples or divisors of each length of a step.
var pointLengths = [...]time.Duration{Step, 30 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}

// PointLength returns the length of the points in the series of a normalized query.
func (q *Query) PointLength(now time.Time) time.Duration {
	least := max(q.Until.Sub(q.Since)/(maxPoints-1), StepAt(now.Sub(q.Since)))
	for _, length := range pointLengths {
		if length >= least {
			return length
		}
	}
	return 2 * LongestStep
}

// Compare orders keys by account, role and client.
func (k Key) Compare(other Key) int {
	return cmp.Or(
		cmp.Compare(k.Account, other.Account), cmp.Compare(k.Role, other.Role), cmp.Compare(k.Client, other.Client),
		cmp.Compare(k.Subject, other.Subject), cmp.Compare(k.Queue, other.Queue), cmp.Compare(k.Stream, other.Stream),
		cmp.Compare(k.Consumer, other.Consumer), cmp.Compare(toNumber(k.ByUser), toNumber(other.ByUser)),
	)
}

func toNumber(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// RestOfClient returns the key under which a flow counts if its client has too many.
func (k Key) RestOfClient() Key {
	rest := Key{Account: k.Account, Role: k.Role, Client: k.Client, ByUser: k.ByUser}
	switch {
	case k.Role == Consume:
		rest.Stream, rest.Consumer = Other, Other
	case k.IsOfStream():
		rest.Stream = Other
	default:
		rest.Subject = Other
	}
	return rest
}

// RestOfAccount returns the key under which a flow counts if its account has too many.
func (k Key) RestOfAccount() Key {
	k.Client, k.ByUser = Other, false
	return k.RestOfClient()
}
