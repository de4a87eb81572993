package memlimit

// Slack is memory that is kept only to save work, such as a log that has not been compacted. Each of its many owners
// may have a small part of the headroom. As they use that up, their parts shrink, so together they never fill it.
const (
	slackDivisor  = 512
	minSlackBytes = 8 << 10
)

// Headroom returns by how many bytes the data and the queues can grow before memory is short, or None.
func Headroom() int64 {
	g := guard.Load()
	if g == nil {
		return None
	}
	g.sampleIfDue()
	return g.shortBytes - g.dataBytes.Load()
}

// Slack returns how many bytes an owner may keep only to save work: the usual size while memory is free.
func Slack(usual int64) int64 { return min(usual, max(Headroom()/slackDivisor, minSlackBytes)) }

// ExceedsSlack reports whether size has reached Slack(usual). For a small size that costs nothing.
func ExceedsSlack(size, usual int64) bool {
	return size >= min(usual, minSlackBytes) && size >= Slack(usual)
}
