//go:build !unix

package main

// monotonicMicros returns 0. The value is needed only by systemd, which does not exist on these platforms.
func monotonicMicros() int64 { return 0 }
