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

// ExceedsSlack reports whether an owner should free size bytes that it keeps only to save work. While memory is free,
// it may keep the usual size.
func ExceedsSlack(size, usual int64) bool {
	return size >= usual || (size > minSlackBytes && size > Headroom()/slackDivisor)
}
