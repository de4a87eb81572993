package monitor

import (
	"strconv"
	"strings"
	"time"
)

// formatUptime formats a duration for the monitoring pages, such as "1d2h3m4s". The units range from years to whole
// seconds, and leading units that are zero are omitted. [M-19]
func formatUptime(d time.Duration) string {
	const day, year = 24 * 3600, 365 * 24 * 3600
	s := int64(d / time.Second)
	units := []struct {
		seconds int64
		name    string
	}{{year, "y"}, {day, "d"}, {3600, "h"}, {60, "m"}, {1, "s"}}
	var b strings.Builder
	for _, u := range units {
		n := s / u.seconds
		s %= u.seconds
		if n > 0 || b.Len() > 0 || u.seconds == 1 {
			b.WriteString(strconv.FormatInt(n, 10))
			b.WriteString(u.name)
		}
	}
	return b.String()
}
