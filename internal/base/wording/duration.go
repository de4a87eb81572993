package wording

// This file has the formats of a duration, from the coarsest to the finest.

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Age formats the whole units of d in one large unit, such as "3h" for 3h50m.
func Age(d time.Duration) string {
	unit, name := chooseLargeUnit(d)
	return fmt.Sprintf("%d%s", max(d, 0)/unit, name)
}

// RoughDuration rounds d to one large unit, such as "4h" for 3h50m. Below a second, it shows milliseconds.
func RoughDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%dms", max(d, 0)/time.Millisecond)
	}
	unit, name := chooseLargeUnit(d)
	return fmt.Sprintf("%d%s", d.Round(unit)/unit, name)
}

// chooseLargeUnit returns the largest unit of which d has at least two, or else the second.
func chooseLargeUnit(d time.Duration) (unit time.Duration, name string) {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return day, "d"
	case d >= 2*time.Hour:
		return time.Hour, "h"
	case d >= 2*time.Minute:
		return time.Minute, "m"
	}
	return time.Second, "s"
}

// Duration formats d for a sentence, such as "250ms", "2.5s" or "1m30s". It shows at least a millisecond.
func Duration(d time.Duration) string {
	switch {
	case d < time.Second:
		return max(d, time.Millisecond).Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}

// Latency formats d with at most three significant digits, such as "7.26µs".
func Latency(d time.Duration) string {
	unit := time.Nanosecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}

// SpacedLatency is like Latency, with a space before the unit, as in "7.26 µs". From a minute on it has two units, as
// in "2 min 5 s". It is the format of all durations in timelines and on pages.
func SpacedLatency(d time.Duration) string {
	value, unit := float64(d), "ns"
	switch {
	case d >= time.Minute:
		return formatTwoUnits(d)
	case d >= time.Second-time.Millisecond/2: // what would be rounded to 1000 has the next unit
		value, unit = d.Seconds(), "s"
	case d >= time.Millisecond-time.Microsecond/2:
		value, unit = value/1e6, "ms"
	case d >= time.Microsecond:
		value, unit = value/1e3, "µs"
	case d <= 0:
		return "0"
	}
	digits := 2
	if value >= 99.95 {
		digits = 0
	} else if value >= 9.995 {
		digits = 1
	}
	text := strconv.FormatFloat(value, 'f', digits, 64)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return text + " " + unit
}

// formatTwoUnits formats d in its two largest units, leaving out a second one that is 0.
func formatTwoUnits(d time.Duration) string {
	large := time.Minute
	largeName := "min"
	small := time.Second
	smallName := "s"
	switch {
	case d >= 24*time.Hour:
		large = 24 * time.Hour
		largeName = "d"
		small = time.Hour
		smallName = "h"
	case d >= time.Hour:
		large = time.Hour
		largeName = "h"
		small = time.Minute
		smallName = "min"
	}
	if d%large < small {
		return fmt.Sprintf("%d %s", d/large, largeName)
	}
	return fmt.Sprintf("%d %s %d %s", d/large, largeName, d%large/small, smallName)
}

// PreciseLatency formats d with at most three decimals, such as "15.437ms".
func PreciseLatency(d time.Duration) string {
	switch {
	case d >= time.Second:
		d = d.Round(time.Millisecond)
	case d >= time.Millisecond:
		d = d.Round(time.Microsecond)
	}
	return d.String()
}
