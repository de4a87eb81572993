// Package duration parses the lengths of time that people give to midge's commands.
package duration

import (
	"fmt"
	"strings"
	"time"
)

// Parse is like time.ParseDuration, but also accepts a number of days, such as "7d" or "1.5d". A day has 24 hours.
func Parse(text string) (time.Duration, error) {
	const hoursPerDay = 24
	days, ok := strings.CutSuffix(text, "d")
	if !ok || strings.Trim(days, "0123456789.") != "" {
		return time.ParseDuration(text)
	}
	hours, err := time.ParseDuration(days + "h")
	d := hours * hoursPerDay
	if err != nil || d/hoursPerDay != hours {
		return 0, fmt.Errorf("invalid number of days %q", text)
	}
	return d, nil
}
