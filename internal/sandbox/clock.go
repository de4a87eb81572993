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
	// maxOffset limits how far the clock can be moved ahead of real time. Timestamps in Unix nanoseconds end in the
	// year 2262.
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

// Advance is AdvanceWithWarnings without the warnings.
func (c *Clock) Advance(ctx context.Context, d time.Duration) error {
	_, err := c.AdvanceWithWarnings(ctx, d)
	return err
}

// AdvanceWithWarnings moves the streams' time forward by d. It pauses at each deadline of a stream's timer, until the
// work that is due at that time has been committed, and the clients have responded to the deliveries. Each warning
// names somebody for whom it has stopped waiting. Concurrent calls run one after the other.
//
// If ctx ends, a limit is reached or a worker is too slow, the clock is not set back, and the error says how far it has
// advanced.
func (c *Clock) AdvanceWithWarnings(ctx context.Context, d time.Duration) (warnings []string, err error) {
	select {
	case c.advancing <- struct{}{}:
		defer func() { <-c.advancing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	start := c.Offset()
	switch {
	case d < 0:
		return nil, fmt.Errorf("%w: %v is negative, and the clock cannot go back", ErrInvalidAdvance, d)
	case d > maxOffset-start:
		return nil, fmt.Errorf("%w: all advances together may be at most 100 years", ErrInvalidAdvance)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, advanceTimeout,
		fmt.Errorf("%w: the work that is due takes more than %v; advance in smaller parts", ErrInvalidAdvance, advanceTimeout))
	defer cancel()
	c.sandbox.workers.beginAdvance()
	err = c.stepThroughDeadlines(ctx, d)
	if err != nil {
		err = fmt.Errorf("the clock stopped after %v of %v: %w", (c.Offset() - start).Round(time.Millisecond), d, err)
	}
	return c.sandbox.workers.endAdvance(), err
}

// stepThroughDeadlines moves the clock from one deadline to the next, until it has advanced by the given duration.
func (c *Clock) stepThroughDeadlines(ctx context.Context, left time.Duration) error {
	r := newTimerRunner(c.sandbox)
	for range c.maxSteps + 1 {
		next, err := r.runDueTimers(ctx, left > 0)
		switch {
		case err != nil:
			return err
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
