package bottleneck

// A reader for the CPU samples of an execution trace. The format is that of Go's package internal/trace/tracev2. A
// trace is a header and batches. The batches of one generation share a table of strings and a table of stacks. Numbers
// are varints.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// The types of the events that matter here, with their arguments.
const (
	eventBatch           = 1  // generation, thread, time, length, events
	eventStacks          = 2  // begins a batch of stacks
	eventStack           = 3  // id, number of frames, and for each: PC, function's string, file's string, line
	eventStrings         = 4  // begins a batch of strings
	eventString          = 5  // id, length, bytes
	eventCPUSamples      = 6  // begins a batch of samples
	eventCPUSample       = 7  // time, thread, processor, goroutine, stack
	eventEndOfGeneration = 52 // stands between batches
)

const traceHeaderBytes = 16 // such as "go 1.26 trace\x00\x00\x00"

// Sample is what a thread was doing at one moment of its CPU time.
type Sample struct {
	time      uint64  // in the trace's own unit
	goroutine uint64  // 0 for the scheduler
	stack     []frame // from the outermost call inwards, including inlined calls
}

type frame struct {
	function string // with the path of its package
	file     string
	line     int
}

// tableKey identifies a string or a stack.
type tableKey struct{ generation, id uint64 }

// traceTables holds the parts of a trace. They refer to each other in any order.
type traceTables struct {
	strings map[tableKey]string
	stacks  map[tableKey][]rawFrame
	samples []rawSample
}

type rawFrame struct{ function, file, line uint64 }

type rawSample struct {
	time, goroutine uint64
	stack           tableKey
}

func parseTrace(trace []byte) ([]Sample, error) {
	d := &decoder{rest: trace}
	if header := d.readBytes(traceHeaderBytes); !bytes.HasPrefix(header, []byte("go 1.")) {
		return nil, errors.New("not an execution trace")
	}
	t := traceTables{strings: map[tableKey]string{}, stacks: map[tableKey][]rawFrame{}}
	for len(d.rest) > 0 {
		if d.rest[0] == eventEndOfGeneration {
			d.readBytes(1)
			continue
		}
		d.expect(eventBatch)
		generation := d.readNumber()
		d.skipNumbers(2)
		batch := &decoder{rest: d.readBytes(d.readNumber())}
		t.addBatch(generation, batch)
		if err := errors.Join(d.err, batch.err); err != nil {
			return nil, fmt.Errorf("execution trace of %s: %w", trace[:len("go 1.26")], err)
		}
	}
	return t.resolveSamples(), nil
}

func (t *traceTables) addBatch(generation uint64, d *decoder) {
	if len(d.rest) == 0 {
		return
	}
	kind := d.readBytes(1)[0]
	for len(d.rest) > 0 {
		switch kind {
		case eventStrings:
			d.expect(eventString)
			key := tableKey{generation, d.readNumber()}
			t.strings[key] = string(d.readBytes(d.readNumber()))
		case eventStacks:
			d.expect(eventStack)
			key := tableKey{generation, d.readNumber()}
			for n := d.readNumber(); n > 0 && d.err == nil; n-- {
				d.skipNumbers(1)
				t.stacks[key] = append(t.stacks[key], rawFrame{d.readNumber(), d.readNumber(), d.readNumber()})
			}
		case eventCPUSamples:
			d.expect(eventCPUSample)
			time := d.readNumber()
			d.skipNumbers(2)
			t.samples = append(t.samples, rawSample{time, d.readNumber(), tableKey{generation, d.readNumber()}})
		default:
			return
		}
	}
}

func (t *traceTables) resolveSamples() []Sample {
	samples := make([]Sample, len(t.samples))
	for i, raw := range t.samples {
		text := func(id uint64) string { return t.strings[tableKey{raw.stack.generation, id}] }
		samples[i].time, samples[i].goroutine = raw.time, raw.goroutine
		for _, f := range slices.Backward(t.stacks[raw.stack]) {
			samples[i].stack = append(samples[i].stack, frame{text(f.function), text(f.file), int(f.line)})
		}
	}
	return samples
}

// decoder reads from a slice. After an error, nothing is left to read.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.rest, d.err = nil, err
	}
}

func (d *decoder) readBytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail(errors.New("it is cut off"))
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) readNumber() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail(errors.New("invalid number"))
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) skipNumbers(n int) {
	for range n {
		d.readNumber()
	}
}

func (d *decoder) expect(event byte) {
	if b := d.readBytes(1); len(b) == 1 && b[0] != event {
		d.fail(fmt.Errorf("event %d instead of %d", b[0], event))
	}
}
