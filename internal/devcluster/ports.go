package devcluster

import (
	"fmt"
	"sync"
)

// portSet holds the free ports that were chosen for a node, by the name of the listener.
type portSet struct {
	mu         sync.Mutex
	byListener map[string]reservedPort
}

type reservedPort struct {
	number  int
	release func()
}

// reserve returns the port of the named listener, and chooses it on the first call.
func (ps *portSet) reserve(listener string) (int, error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p, ok := ps.byListener[listener]; ok {
		return p.number, nil
	}
	p, err := reservePort()
	if err != nil {
		return 0, fmt.Errorf("choose the %s port: %w", listener, err)
	}
	if ps.byListener == nil {
		ps.byListener = map[string]reservedPort{}
	}
	ps.byListener[listener] = p
	return p.number, nil
}

func (ps *portSet) releaseAll() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.byListener {
		p.release()
	}
	clear(ps.byListener)
}
