package simulation

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// maxOpenChanges limits the changes of one object that have no definite response. Each of them may take effect at
	// any later time, and so doubles the orders that Porcupine may have to try. At the limit, clients only read.
	maxOpenChanges = 10
	// checkLimit is how long Porcupine may search for the order of one history, in real time.
	checkLimit = 2 * time.Minute
)

// history is what clients did with one object: a stream, or a key of a bucket.
type history struct {
	story  *story
	object string
	model  porcupine.Model
	// prepare, if not nil, simplifies the operations before they are checked.
	prepare func([]porcupine.Operation) []porcupine.Operation

	mu          sync.Mutex // guards the fields below
	operations  []porcupine.Operation
	openChanges int
}

// certainty is what a response says about its request.
type certainty int

const (
	definite certainty = iota
	noEffect           // the request reached nobody, or was a read that failed
	unknown            // the request may have taken effect, or may still do so
)

// record runs an operation and adds it to the history. The function returns the operation's output for the model, and
// the response in words.
func (h *history) record(server string, input any, isChange bool, run func() (output any, c certainty, response string)) certainty {
	if isChange && !h.openChange() {
		return noEffect
	}
	request := fmt.Sprintf("%s at %s: %+v", h.object, server, input)
	call := h.story.add(line{object: h.object, text: request + " ..."})
	output, c, response := run()
	end := h.story.add(line{object: h.object, text: request + " -> " + response})
	if c == unknown && !isChange {
		c = noEffect
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if c == unknown {
		end = math.MaxInt64
	} else if isChange {
		h.openChanges--
	}
	if c != noEffect {
		h.operations = append(h.operations, porcupine.Operation{Input: input, Call: call, Output: output, Return: end})
	}
	return c
}

// allow records a change that a server may make from now on. Unlike a client's, it cannot be left out for lack of room.
func (h *history) allow(input, output any) {
	call := h.story.add(line{object: h.object, text: fmt.Sprintf("%s from now on: %+v", h.object, input)})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, porcupine.Operation{Input: input, Call: call, Output: output, Return: math.MaxInt64})
}

// openChange counts a change that is about to be sent, and reports whether there is room for it.
func (h *history) openChange() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.openChanges == maxOpenChanges {
		return false
	}
	h.openChanges++
	return true
}

// violation is a history that no order of its operations explains.
type violation struct {
	*history
	unexplained porcupine.Operation // the first response that the longest possible order leaves out
}

// Error names the unexplained response, and lists the faults and the object's operations up to there.
func (v *violation) Error() string {
	end := int(v.unexplained.Return)
	isRelevant := func(l line) bool { return !l.isLog && (l.object == "" || l.object == v.object) }
	return fmt.Sprintf("no order of the operations explains this response:\n%s\n\n%s", v.story.lines[end-1].text, v.story.tell(end, isRelevant))
}

// check returns a *violation if the history is not linearizable. It must be called outside the bubble.
func (h *history) check() error {
	operations := slices.Clone(h.operations)
	if h.prepare != nil {
		operations = h.prepare(operations)
	}
	// Changes without a response can always be ordered last. Porcupine tries them first, which can take minutes.
	answered := slices.DeleteFunc(slices.Clone(operations), func(o porcupine.Operation) bool { return o.Return == math.MaxInt64 })
	if porcupine.CheckOperationsTimeout(h.model, answered, checkLimit) == porcupine.Ok {
		return nil
	}
	result, info := porcupine.CheckOperationsVerbose(h.model, operations, checkLimit)
	switch result {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("the search for an order of the operations on %s takes too long", h.object)
	}
	// Operations without a response can be added to almost any order, so only the others count.
	v := &violation{history: h}
	for _, order := range info.PartialLinearizations()[0] {
		first := porcupine.Operation{Return: math.MaxInt64}
		for i, o := range operations {
			if o.Return < first.Return && !slices.Contains(order, i) {
				first = o
			}
		}
		if first.Return > v.unexplained.Return {
			v.unexplained = first
		}
	}
	if v.unexplained.Return == 0 { // not even the first response can be explained
		v.unexplained = slices.MinFunc(operations, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	}
	return v
}
