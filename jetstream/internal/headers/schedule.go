package headers

import (
	"errors"
	"strings"
	"time"
)

// Schedule determines the times at which a scheduled message is due.
type Schedule interface {
	// Next returns the first due time after t, or the zero time if there is none.
	Next(t time.Time) time.Time
}

// OnceSchedule is a schedule that fires once, at a fixed time.
type OnceSchedule struct{ at time.Time }

// IntervalSchedule is a schedule that fires at a fixed interval, measured from the time it last fired.
type IntervalSchedule struct{ every time.Duration }

// Next implements Schedule.
func (p OnceSchedule) Next(t time.Time) time.Time {
	if p.at.After(t) {
		return p.at
	}
	return time.Time{}
}

// Next implements Schedule.
func (p IntervalSchedule) Next(t time.Time) time.Time { return t.Add(p.every) }

var (
	errInvalidPattern = errors.New("schedule pattern is invalid")

	// ErrTimeZone reports an unknown time zone.
	ErrTimeZone = errors.New("schedule time zone is invalid")
)

// minPeriod is the shortest period of a schedule.
const minPeriod = time.Second

// ParseSchedule parses a schedule pattern: "@at", "@every" or a cron expression. zone is the value of the time zone
// header, or nil if the message has no such header.
func ParseSchedule(text string, zone []byte) (Schedule, error) {
	location := time.UTC
	if zone != nil {
		l, err := time.LoadLocation(string(zone))
		if err != nil || len(zone) == 0 {
			return nil, ErrTimeZone
		}
		location = l
	}
	kind, arg, _ := strings.Cut(text, " ")
	if zone != nil && (kind == "@at" || kind == "@every") {
		return nil, errInvalidPattern
	}
	switch kind {
	case "@at":
		at, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(arg))
		if err != nil {
			return nil, errInvalidPattern
		}
		return OnceSchedule{at}, nil
	case "@every":
		d, err := time.ParseDuration(strings.TrimSpace(arg))
		if err != nil || d < minPeriod {
			return nil, errInvalidPattern
		}
		return IntervalSchedule{d}, nil
	}
	return parseCron(text, location)
}
