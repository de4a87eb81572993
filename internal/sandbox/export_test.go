package sandbox

import "time"

// MaxFollowerWait is how long an advance waits for followers.
const MaxFollowerWait = maxFollowerWait

// SetMaxSteps lowers the number of deadlines that one advance may pass.
func (c *Clock) SetMaxSteps(n int) { c.maxSteps = n }

// SetResponseTimeout changes how long an advance waits for a client at first. Call it before a client connects.
func (sb *Sandbox) SetResponseTimeout(d time.Duration) { sb.workers.responseTimeout = d }
