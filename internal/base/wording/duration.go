package wording

import (
	"fmt"
	"time"
)

// Duration formats an age or a wait, such as "250ms", "2.5s", "1m30s" or "3h50m". It shows at least a millisecond.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		return max(d, time.Millisecond).Round(time.Millisecond).String()
	case d < time.Minute-50*time.Millisecond:
		return d.Round(100 * time.Millisecond).String()
	case d.Round(time.Second) < time.Hour:
		return formatTwoUnits(d, time.Minute, "m", time.Second, "s")
	case d < 2*day:
		return formatTwoUnits(d, time.Hour, "h", time.Minute, "m")
	}
	return formatTwoUnits(d, day, "d", time.Hour, "h")
}

// formatTwoUnits rounds d to the small unit, and leaves that unit out if it is 0.
func formatTwoUnits(d, large time.Duration, largeName string, small time.Duration, smallName string) string {
	d = d.Round(small)
	if d%large == 0 {
		return fmt.Sprintf("%d%s", d/large, largeName)
	}
	return fmt.Sprintf("%d%s%d%s", d/large, largeName, d%large/small, smallName)
}

// Latency formats a measured time with three significant digits, such as "7.26µs". From a minute on, it is Duration.
func Latency(d time.Duration) string {
	unit := time.Nanosecond
	for d/unit >= 1000 {
		unit *= 10
	}
	if d.Round(unit) >= time.Minute {
		return Duration(d)
	}
	return max(d, 0).Round(unit).String()
}
