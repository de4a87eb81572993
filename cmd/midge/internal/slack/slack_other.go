//go:build !linux

package slack

// Widen does nothing: only Linux has a timer slack.
func Widen() {}
