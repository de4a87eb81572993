// Package link assembles the trace messages of many servers into a tree that shows the path of the traced message.
// [ADR-41] [trace.md 15]
//
// Each server publishes its trace message independently and in no particular order. Some trace messages never arrive:
// a server may be too old, its trace message may be lost, or an account boundary may hide it. Servers that are
// missing between two trace messages that did arrive are filled in and marked as missing.
//
// Messages come from the network and are not trusted: messages whose hop ids do not fit into the tree are kept
// separately, and sizes are bounded.
package link

import (
	"strings"

	"github.com/midge-nats/midge/trace"
)

const (
	// maxDepth is the maximum count of dot-separated numbers in a hop id. No real message passes through that many
	// servers.
	maxDepth = 64

	// maxMessages and maxBytes limit the number of messages that one collector keeps, and the memory that they use.
	maxMessages = 1 << 12
	maxBytes    = 256 << 20
)

// Collector gathers the trace messages of one traced message. It is not safe for concurrent use. The zero value is
// ready to use.
type Collector struct {
	root     *trace.Message
	byHop    map[string]*trace.Message
	unlinked []*trace.Message // messages that have no place in the tree
	bytes    int              // approximate memory used by the messages

	responses []*response // the responses to the traced message
}

// Add adds a trace message and reports whether it fits into the tree. The caller must not modify m afterwards. A
// second message for the same hop id, or a message with an invalid hop id, does not fit and is returned by Unlinked
// instead. A message without an ingress event is ignored.
func (c *Collector) Add(m *trace.Message) bool {
	if m == nil || len(m.Events) == 0 || c.Len() >= maxMessages {
		return false
	}
	size := m.Memory()
	if c.bytes+size > maxBytes {
		return false
	}
	c.bytes += size
	if m.Response != nil {
		return c.addToResponse(m)
	}
	return c.place(m)
}

// place gives m its place in the tree, and reports whether it has one. A response may begin at any kind of connection.
func (c *Collector) place(m *trace.Message) bool {
	hop := m.Hop()
	switch {
	case hop == "" && c.root == nil && (m.Ingress().Kind == trace.Client || m.Response != nil):
		c.root = m
	case hop != "" && validHop(hop) && c.byHop[hop] == nil:
		if c.byHop == nil {
			c.byHop = make(map[string]*trace.Message)
		}
		c.byHop[hop] = m
	default:
		c.unlinked = append(c.unlinked, m)
		return false
	}
	return true
}

// AddRoot makes m the root of the tree, even if the traced message did not come from a client. The trace of a watch,
// for example, may begin with a message from a leafnode. AddRoot must be called before Add. [D-20]
func (c *Collector) AddRoot(m *trace.Message) {
	if m != nil && len(m.Events) > 0 {
		c.root = m
		c.bytes += m.Memory()
	}
}

// Len returns the number of messages that the collector holds, including the unlinked ones.
func (c *Collector) Len() int {
	n := len(c.byHop) + len(c.unlinked)
	if c.root != nil {
		n++
	}
	for _, r := range c.responses {
		n += len(r.parts)
	}
	return n
}

// Unlinked returns the messages that have no place in the tree.
func (c *Collector) Unlinked() []*trace.Message { return c.unlinked }

// Complete reports whether all expected trace messages have arrived: one from the server that the client published
// to, and one for each egress with a hop id. Failed egresses are exempt, because they produce no trace message.
// [trace.md 15]
func (c *Collector) Complete() bool {
	return c.root != nil && c.subtreeComplete(c.root, "")
}

// subtreeComplete reports whether the trace messages of all servers downstream of m have arrived. The hop argument is
// the hop id of the server that published m.
func (c *Collector) subtreeComplete(m *trace.Message, hop string) bool {
	for i := range m.Events {
		e := &m.Events[i]
		if !isEgressToChildHop(e, hop) {
			continue
		}
		child := c.byHop[e.Hop]
		isMissing := child == nil && e.Error == ""
		if isMissing || (child != nil && !c.subtreeComplete(child, e.Hop)) {
			return false
		}
	}
	return true
}

// isEgressToChildHop reports whether e, an event of the server with the given hop id, is an egress to another server.
// The egress's hop id must be exactly one level below the server's, so that a crafted message cannot form a cycle.
func isEgressToChildHop(e *trace.Event, hop string) bool {
	return e.Type == trace.EgressType && e.Hop != "" && parentHop(e.Hop) == hop && validHop(e.Hop)
}

// parentHop returns the hop id of the previous server on the path, such as "1" for "1.2". It returns "" if the previous
// server is the root.
func parentHop(hop string) string {
	return hop[:max(0, strings.LastIndexByte(hop, '.'))]
}

// validHop reports whether hop consists of at most maxDepth numbers separated by dots.
func validHop(hop string) bool {
	if strings.Count(hop, ".") >= maxDepth {
		return false
	}
	for n := range strings.SplitSeq(hop, ".") {
		if n == "" || len(n) > 9 || strings.Trim(n, "0123456789") != "" {
			return false
		}
	}
	return true
}
