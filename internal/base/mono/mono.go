// Package mono holds readings of the monotonic clock as integers. They measure silences and waits, which a step of the
// wall clock must not change. A time.Time from time.Now does that too, but it cannot be stored atomically, and it costs
// a second clock to read. [K-1]
package mono

import (
	"sync/atomic"
	"time"
)

// Time is a reading of the monotonic clock, in nanoseconds. It has no meaning outside this process. The zero Time is
// long before every reading.
type Time int64

// atOrigin is the Time of origin. It is about 146 years, so readings are positive also in a synctest bubble, whose
// clock begins in the year 2000, and one that is mistaken for Unix time is obviously wrong.
const atOrigin Time = 1 << 62

var origin = time.Now()

// Now returns the current reading.
func Now() Time { return atOrigin + Time(time.Since(origin)) }

// From returns the reading in t, which must derive from time.Now. The methods UTC, In, Round and Truncate remove the
// reading.
func From(t time.Time) Time { return atOrigin + Time(t.Sub(origin)) }

// Since returns the time that has elapsed since t.
func Since(t Time) time.Duration { return Now().Sub(t) }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Sub returns t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// Time converts t to a time.Time with the same monotonic reading. Its date is by the wall clock as that is set now.
func (t Time) Time() time.Time {
	now := time.Now()
	return now.Add(t.Sub(From(now)))
}

// Atomic is a Time that is safe for concurrent use.
type Atomic struct{ v atomic.Int64 }

// Load returns the stored Time.
func (a *Atomic) Load() Time { return Time(a.v.Load()) }

// Store stores t.
func (a *Atomic) Store(t Time) { a.v.Store(int64(t)) }

// CompareAndSwap stores t if the stored Time is old, and reports whether it did.
func (a *Atomic) CompareAndSwap(old, t Time) bool { return a.v.CompareAndSwap(int64(old), int64(t)) }

// RenewAfter stores the current reading if the stored one is at least d old, and reports whether it did. Of several
// concurrent callers, only one succeeds.
func (a *Atomic) RenewAfter(d time.Duration) bool {
	now, last := Now(), a.Load()
	return now.Sub(last) >= d && a.CompareAndSwap(last, now)
}
