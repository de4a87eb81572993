//go:build !linux

package bottleneck

import "errors"

func countAddresses(int, map[lockInstruction]map[uint64]int, func()) error {
	return errors.ErrUnsupported
}
