//go:build !linux

package harness

import (
	"errors"
	"time"
)

func readCPUClock(int) (time.Duration, error) { return 0, errors.ErrUnsupported }
