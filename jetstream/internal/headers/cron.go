package headers

import (
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

var cronParser = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)

// everyHour is cron.SpecSchedule.Hour of an expression that matches all hours.
const everyHour = 1<<24 - 1

// cronSchedule is a cron expression in a time zone. The library loses days on which a zone's clocks change, so it only
// gets local times that are labeled as UTC.
type cronSchedule struct {
	spec *cron.SpecSchedule // in UTC
	zone *time.Location
}

func parseCron(text string, zone *time.Location) (Schedule, error) {
	if strings.HasPrefix(text, "TZ=") || strings.HasPrefix(text, "CRON_TZ=") {
		return nil, errInvalidPattern
	}
	c, err := cronParser.Parse(text)
	spec, ok := c.(*cron.SpecSchedule)
	if err != nil || !ok {
		return nil, errInvalidPattern
	}
	spec.Location = time.UTC
	if spec.Next(time.Now()).IsZero() {
		// The expression matches no date, such as February 30.
		return nil, errInvalidPattern
	}
	return cronSchedule{spec, zone}, nil
}

// Next implements Schedule. If the expression names hours, a local time that a change of the zone's offset skips is due
// at that change, and one that it repeats is due only the first time. An expression for every hour goes on at its rate.
// [J-172]
func (p cronSchedule) Next(t time.Time) time.Time {
	namesHours := p.spec.Hour&everyHour != everyHour
	// Each round searches a period with one offset, from the time from on.
	for from := t.Truncate(time.Second).Add(time.Second); ; {
		offset := p.offsetAt(from)
		start, end := from.In(p.zone).ZoneBounds()
		local := from.Add(offset)
		if namesHours && !start.IsZero() {
			// Local times go on from where the previous period has left them. That passes over repeated ones, and
			// includes skipped ones if the period has just begun.
			reached := start.Add(p.offsetAt(start.Add(-time.Second)))
			if reached.After(local) || from.Equal(start) {
				local = reached
			}
		}
		next := p.spec.Next(local.UTC().Add(-time.Second))
		if next.IsZero() {
			return next
		}
		next = next.Add(-offset)
		if next.Before(from) {
			return from
		}
		if end.IsZero() || next.Before(end) {
			return next
		}
		if !end.After(from) {
			// For a zone that is given by a rule, ZoneBounds ends a leap year one day early.
			end = end.Add(24 * time.Hour)
			if next.Before(end) {
				return next
			}
		}
		from = end
	}
}

// offsetAt returns how far the zone is ahead of UTC at a time.
func (p cronSchedule) offsetAt(t time.Time) time.Duration {
	_, seconds := t.In(p.zone).Zone()
	return time.Duration(seconds) * time.Second
}
