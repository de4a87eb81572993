package sandbox

// MaxFollowerWait is how long an advance waits for followers.
const MaxFollowerWait = maxFollowerWait

// SetMaxSteps lowers the number of deadlines that one advance may pass.
func (c *Clock) SetMaxSteps(n int) { c.maxSteps = n }
