package testbroker

import "fmt"

// portSet holds the free ports that were chosen for a node, by the name of the listener.
type portSet map[string]reservedPort

type reservedPort struct {
	number  int
	release func()
}

// reserve returns the port of the named listener, and chooses it on the first call.
func (ps *portSet) reserve(listener string) (int, error) {
	if p, ok := (*ps)[listener]; ok {
		return p.number, nil
	}
	p, err := reservePort()
	if err != nil {
		return 0, fmt.Errorf("choose the %s port: %w", listener, err)
	}
	if *ps == nil {
		*ps = portSet{}
	}
	(*ps)[listener] = p
	return p.number, nil
}

func (ps *portSet) releaseAll() {
	for _, p := range *ps {
		p.release()
	}
	clear(*ps)
}
