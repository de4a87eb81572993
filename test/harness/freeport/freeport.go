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

// The ports that Next returns. Those above are the system's, for whoever asks
// for any: one of them may be taken again before a server listens on it.
const (
	lowestPort  = 10_000
	highestPort = 32_000
	blockSize   = 500 // ports that one test process has to itself
)

// block is this process's share of the ports. Several test processes run at once,
// and between Next and the server's start nobody listens on a port: without
// shares another process could take it.
var block struct {
	sync.Mutex
	guard net.Listener // listens on the first port while the process runs: the block is taken
	first int
	tried int             // how many ports were tried, over and over from the first
	taken [blockSize]bool // by offset: returned by Next, and not released
}

// Next returns a port of the loopback address on which nobody listens. It does not return that port again
// before Release, since its server may be starting or restarting, and then only after hundreds of others.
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

// listenOn returns nil if somebody has the port.
func listenOn(port int) net.Listener {
	l, err := netx.Listen(fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil
	}
	return l
}
