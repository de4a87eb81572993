//go:build !linux

package slack

// IncreaseTimerSlack does nothing: only Linux has a timer slack.
func IncreaseTimerSlack() {}
