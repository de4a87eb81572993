package simulation

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The error codes that the models explain.
const (
	consumerNotFound  = 10014
	streamNameInUse   = 10058
	streamNotFound    = 10059
	consumerExists    = 10148
	messageNotFound   = 10037
	wrongLastSequence = 10071
)

// request is the input of an operation on a stream.
type request struct {
	action action
	token  string
}

func (r request) String() string { return strings.TrimSpace(string(r.action) + " " + r.token) }

// result is the output of an operation on a stream. A change whose result is unknown never ends. It need not be modeled
// as failing, because it can be ordered after everything else.
type result struct {
	isUnknown     bool
	isDuringFault bool
	code          int    // of the error, or 0
	token         string // of the stream or consumer that the response describes
	seq           uint64 // of a published message, or the last one of a stream
	isDuplicate   bool
	messages      string // their tokens, each followed by a space
}

func (r result) String() string {
	s := strings.TrimSpace("ok " + r.token)
	if r.seq > 0 {
		s += fmt.Sprint(", sequence ", r.seq)
	}
	if r.isDuplicate {
		s += ", duplicate"
	}
	return s
}

// life is what a stream name stands for.
type life struct {
	stream, consumer string // their tokens; "" if there is none
	lastSeq          uint64
	mayHaveGap       bool // lastSeq may be too low, until a response shows it
}

// lifeState is the state of the model of a stream's life.
type lifeState struct {
	life
	// isForming means that the stream's create has no response, and nothing has been served. Such a stream may be
	// withdrawn.
	isForming bool
	// mayHaveRemains means that a stream of this name was deleted during a fault. A deletion needs only the meta group,
	// so servers that are cut off go on serving the old stream until they learn of it.
	mayHaveRemains bool
	// strays counts the publishes that such a server may have acknowledged. The new stream may store them too, at any
	// later time.
	strays int
	// isOver means that endHistory has been ordered, so that only changes without a response are left.
	isOver bool
}

// newLifeModel returns the model of the life of a stream and its consumer.
func newLifeModel(initial life) porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{lifeState{life: initial}} },
		Step: func(state, input, output any) []any {
			s := state.(lifeState)
			r := input.(request)
			got := output.(result)
			if s.isOver || r.action == endHistory {
				return []any{lifeState{isOver: true}}
			}
			// A change without a response need not be tried where it has no effect, because it can follow endHistory
			// instead. Otherwise Porcupine tries each subset of such changes at each point of the history, which can
			// take hours.
			return slices.DeleteFunc(s.step(r, got), func(next any) bool { return got.isUnknown && next == s })
		},
	}
	return m.ToModel()
}

// appendEnd adds the operation endHistory, which begins after all responses.
func appendEnd(operations []porcupine.Operation) []porcupine.Operation {
	end := porcupine.Operation{Input: request{action: endHistory}, Call: math.MaxInt64 - 1, Output: result{}, Return: math.MaxInt64}
	return append(operations, end)
}

// step returns the states that a request with a result may lead to, or none if the result is impossible.
func (s lifeState) step(r request, got result) (states []any) {
	if s.isForming {
		states = lifeState{mayHaveRemains: true}.step(r, got)
	}
	isAboutName := r.action == createStream || r.action == deleteStream
	if s.mayHaveRemains && got.isDuringFault && !isAboutName {
		remains := s
		if r.action == publish && !got.isUnknown {
			remains.strays++
		}
		states = append(states, remains)
	}
	if s.strays > 0 && s.stream != "" && got.seq > s.lastSeq {
		stored := s
		stored.strays, stored.lastSeq = s.strays-1, s.lastSeq+1
		states = append(states, stored.step(r, got)...)
	}
	life, want := s.closeGap(r, got).apply(r)
	next := s
	next.life = life
	next.mayHaveRemains = s.mayHaveRemains || (r.action == deleteStream && got.isDuringFault)
	if next.stream != s.stream {
		next.strays = 0 // a new stream ignores what was sent before it
	}
	want.isDuringFault = got.isDuringFault
	switch {
	case got.isUnknown:
		next.isForming = next.stream != "" && (s.isForming || s.stream == "")
	case got == want:
		next.isForming = s.isForming && want.code == streamNameInUse
	default:
		return states
	}
	return append(states, next)
}

// closeGap returns the state in which the sequences that a response reveals as skipped are used up.
func (l life) closeGap(r request, got result) life {
	if !l.mayHaveGap || got.seq == 0 {
		return l
	}
	if r.action == publish {
		got.seq--
	}
	l.lastSeq, l.mayHaveGap = max(l.lastSeq, got.seq), false
	return l
}

// apply returns the state after a request, and the request's result.
func (l life) apply(r request) (life, result) {
	switch {
	case r.action == createStream && l.stream == "":
		return life{stream: r.token}, result{token: r.token}
	case r.action == createStream:
		return l, result{code: streamNameInUse}
	case l.stream == "":
		return l, result{code: streamNotFound}
	case r.action == deleteStream:
		return life{}, result{}
	case r.action == skipSequences:
		l.mayHaveGap = true
		return l, result{}
	case r.action == streamInfo:
		return l, result{token: l.stream, seq: l.lastSeq}
	case r.action == publish:
		l.lastSeq++
		return l, result{seq: l.lastSeq}
	case r.action == createConsumer && l.consumer == "":
		l.consumer = r.token
		return l, result{token: r.token}
	case r.action == createConsumer:
		return l, result{code: consumerExists}
	case l.consumer == "":
		return l, result{code: consumerNotFound}
	case r.action == deleteConsumer:
		l.consumer = ""
		return l, result{}
	default:
		return l, result{token: l.consumer}
	}
}

// logModel is the model of a stream that only grows. Its state has the form of result.messages.
var logModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		messages := state.(string)
		req := input.(request)
		got := output.(result)
		tokens := strings.Fields(messages)
		// The server repeats a publish with an id if its leader is lost, and the repetition may find the first copy.
		// [JC-142]
		mayBeRepeated := got.isDuringFault && req.action == publishWithID
		got.isDuringFault = false // a fault excuses nothing else here
		switch req.action {
		case streamInfo:
			return got.code == 0 && got.seq == uint64(len(tokens)), messages
		case readAll:
			return got == result{messages: messages}, messages
		case skipSequences:
			return got.seq == uint64(len(tokens)+1), messages + got.messages
		}
		if i := slices.Index(tokens, req.token); i >= 0 && req.action == publishWithID {
			return got.isUnknown || got == result{seq: uint64(i + 1), isDuplicate: true}, messages
		}
		isNext := got.code == 0 && (!got.isDuplicate || mayBeRepeated) && got.seq == uint64(len(tokens)+1)
		return isNext, messages + req.token + " "
	},
}

// gapToken stands for a sequence without a message.
const gapToken = "(none)"

// resolvePublishes looks up the publishes without a response in what was read back at the end. It gives those that were
// stored their sequence, and removes the others. Where sequences may be skipped, each gap becomes one operation,
// because it can have hundreds of thousands of sequences.
func resolvePublishes(operations []porcupine.Operation) (resolved []porcupine.Operation) {
	var stored []string
	for _, o := range operations {
		if o.Input.(request).action == readAll {
			stored = strings.Fields(o.Output.(result).messages)
		}
	}
	gaps := findGaps(stored)
	for _, o := range operations {
		if o.Input.(request).action == skipSequences {
			for _, gap := range gaps {
				o.Output = gap
				resolved = append(resolved, o)
			}
			gaps = nil // the first such operation covers the later ones
			continue
		}
		if o.Output.(result).isUnknown {
			i := slices.Index(stored, o.Input.(request).token)
			if i < 0 {
				continue
			}
			o.Output = result{isUnknown: true, seq: uint64(i + 1)}
		}
		resolved = append(resolved, o)
	}
	return resolved
}

// findGaps returns the first sequence and the tokens of each run of sequences without a message.
func findGaps(stored []string) (gaps []result) {
	for first := 0; first < len(stored); first++ {
		end := first
		for end < len(stored) && stored[end] == gapToken {
			end++
		}
		if end > first {
			gaps = append(gaps, result{isUnknown: true, seq: uint64(first + 1), messages: strings.Repeat(gapToken+" ", end-first)})
		}
		first = end
	}
	return gaps
}
