// Package freeport hands out ports for servers that tests and benchmarks are about to start.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"

	"github.com/midge-nats/midge/internal/base/netx"
)

// The range of ports that Next returns. Higher ports are ephemeral: the kernel could give one away before the server
// listens on it.
const (
	lowestPort  = 10_000
	highestPort = 32_000
	blockSize   = 500 // ports that one test process has to itself
)

// block is the range of ports that this process has reserved. Without a reservation, another test process could take a
// port between the call of Next and the server's start.
var block struct {
	sync.Mutex
	guard net.Listener // listens on the block's first port, to mark the block as reserved
	first int
	tried int             // number of ports tried; the search wraps around
	taken [blockSize]bool // by offset: returned by Next, and not released
}

// Next returns an unused loopback port. The port is not returned again before Release, since its server may be starting
// or restarting. After Release, hundreds of other ports are used first.
func Next() (int, error) {
	block.Lock()
	defer block.Unlock()
	if block.guard == nil && !reserveBlock() {
		return 0, errors.New("other test processes have all ports")
	}
	for range blockSize {
		offset := 1 + block.tried%(blockSize-1)
		block.tried++
		if block.taken[offset] {
			continue
		}
		if l := listenOn(block.first + offset); l != nil {
			block.taken[offset] = true
			return block.first + offset, l.Close()
		}
	}
	return 0, errors.New("no port is free")
}

// Release lets Next return a port again.
func Release(port int) {
	block.Lock()
	defer block.Unlock()
	block.taken[port-block.first] = false
}

// reserveBlock takes a block that no other test process has, and reports whether there was one.
func reserveBlock() bool {
	for _, i := range rand.Perm((highestPort - lowestPort) / blockSize) {
		first := lowestPort + i*blockSize
		if l := listenOn(first); l != nil {
			block.guard, block.first = l, first
			return true
		}
	}
	return false
}

// listenOn listens on a loopback port. It returns nil if the port is in use.
func listenOn(port int) net.Listener {
	l, err := netx.Listen(fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil
	}
	return l
}
