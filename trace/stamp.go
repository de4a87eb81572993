package trace

import (
	"strconv"
	"sync/atomic"
	"time"
)

// formattedSecond caches the formatted date, time of day and zone for one wall-clock second. All traces within that
// second share it, because formatting these parts each time would be a tenth of the cost of a trace.
type formattedSecond struct {
	unix     int64 // the second, as Unix time
	location *time.Location
	date     string // formatted like 2006-01-02T15:04:05
	zone     string // formatted like -07:00, or Z
}

// Caches of the most recently formatted second. Event timestamps use lastLocalSecond, and the time in the JSON object
// "server" uses lastUTCSecond.
var lastLocalSecond, lastUTCSecond atomic.Pointer[formattedSecond]

// appendEventTime appends a local time in the format of encoding/json, followed by the closing quote of the JSON
// string.
func appendEventTime(dst []byte, t time.Time) []byte {
	return append(appendTime(dst, t, &lastLocalSecond), '"')
}

// appendTime appends a time in RFC 3339, without the trailing zeros of its
// nanoseconds.
func appendTime(dst []byte, t time.Time, last *atomic.Pointer[formattedSecond]) []byte {
	s := last.Load()
	if s == nil || s.unix != t.Unix() || s.location != t.Location() {
		s = &formattedSecond{unix: t.Unix(), location: t.Location(), date: t.Format("2006-01-02T15:04:05"), zone: t.Format("Z07:00")}
		last.Store(s)
	}
	dst = append(dst, s.date...)
	dst = appendNanos(dst, t.Nanosecond())
	return append(dst, s.zone...)
}

// appendNanos appends nanos as a decimal fraction of a second, such as ".25". It appends nothing if nanos is zero.
func appendNanos(dst []byte, nanos int) []byte {
	if nanos == 0 {
		return dst
	}
	point := len(dst)
	dst = strconv.AppendInt(dst, int64(1e9+nanos), 10) // the leading 1 preserves leading zeros
	dst[point] = '.'
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
	}
	return dst
}
