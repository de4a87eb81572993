package sandbox

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ErrInvalidAdvance is wrapped by the error that Advance returns if the duration is negative or a limit is exceeded.
var ErrInvalidAdvance = errors.New("invalid advance")

const (
	// maxOffset limits how far the clock can be moved ahead of real time. Timestamps in Unix nanoseconds end in the year 2262.
	maxOffset = 100 * 365 * 24 * time.Hour
	// maxAdvanceSteps limits the number of timer deadlines that one call to Advance steps through.
	maxAdvanceSteps = 100_000
	// advanceTimeout limits the real time that one call to Advance takes.
	advanceTimeout = time.Minute
)

// Clock provides the time for the streams on all servers of the sandbox. It runs at the speed of real time, and Advance
// moves it ahead.
type Clock struct {
	sandbox   *Sandbox
	maxSteps  int           // maxAdvanceSteps, except in tests
	offset    atomic.Int64  // nanoseconds
	advancing chan struct{} // semaphore that lets only one call to Advance run at a time
}

// Now returns the streams' time.
func (c *Clock) Now() time.Time { return time.Now().Add(c.Offset()).UTC() }

// Offset returns how far the streams' time is ahead of real time.
func (c *Clock) Offset() time.Duration { return time.Duration(c.offset.Load()) }

func (c *Clock) reset() {
	c.advancing <- struct{}{}
	c.offset.Store(0)
	<-c.advancing
}

// Advance moves the streams' time forward by d. It pauses at each deadline of a stream's timer, until the work that is
// due at that time has been committed. Concurrent calls run one after the other.
//
// If ctx ends or a limit is reached, the clock is not set back, and the error says how far it has advanced.
func (c *Clock) Advance(ctx context.Context, d time.Duration) error {
	select {
	case c.advancing <- struct{}{}:
		defer func() { <-c.advancing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	start := c.Offset()
	switch {
	case d < 0:
		return fmt.Errorf("%w: %v is negative, and the clock cannot go back", ErrInvalidAdvance, d)
	case d > maxOffset-start:
		return fmt.Errorf("%w: all advances together may be at most 100 years", ErrInvalidAdvance)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, advanceTimeout,
		fmt.Errorf("%w: the work that is due takes more than %v; advance in smaller parts", ErrInvalidAdvance, advanceTimeout))
	defer cancel()
	if err := c.stepThroughDeadlines(ctx, d); err != nil {
		return fmt.Errorf("the clock stopped after %v of %v: %w", (c.Offset() - start).Round(time.Millisecond), d, err)
	}
	return nil
}

// stepThroughDeadlines moves the clock from one deadline to the next, until it has advanced by the given duration.
func (c *Clock) stepThroughDeadlines(ctx context.Context, left time.Duration) error {
	// Before the clock moves, let the servers finish the publishes and acknowledgements that they have already received.
	record := c.sandbox.Record
	record.awaitOutcomes(ctx, record.find((*messageEntry).isInFlight))
	r := newTimerRunner(c.sandbox)
	for range c.maxSteps + 1 {
		next := r.runDueTimers(ctx, c.Now().Add(left))
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case left == 0:
			r.awaitFollowers(ctx)
			return nil
		}
		step := left
		if !next.IsZero() {
			step = min(left, max(next.Sub(c.Now()), 0))
		}
		c.offset.Add(int64(step))
		left -= step
	}
	return fmt.Errorf("%w: it passes more than %d deadlines; advance in smaller parts", ErrInvalidAdvance, c.maxSteps)
}
