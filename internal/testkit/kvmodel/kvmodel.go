// Package kvmodel is the sequential model of a key-value bucket, against which Porcupine checks the histories of
// clients.
package kvmodel

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// Entry is the state of a key. A revision of 0 is unknown, because the writer got no response.
type Entry struct {
	Value    string // "" for none
	Revision uint64
}

// Operation is a client's operation on a key.
type Operation struct {
	Key   string
	Write bool   // else a read
	Value string // written, "" to delete
	Last  uint64 // the revision that a write expects, 0 for any
}

// Outcome is the result of an operation.
type Outcome struct {
	Entry
	Refused bool // the write's expectation was wrong
	Unknown bool // no response came
}

// Model is the sequential model of a key-value bucket. Each key is checked separately.
var Model = porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) (keys [][]porcupine.Operation) {
		at := make(map[string]int)
		for _, o := range history {
			k := o.Input.(Operation).Key
			if _, ok := at[k]; !ok {
				at[k], keys = len(keys), append(keys, nil)
			}
			keys[at[k]] = append(keys[at[k]], o)
		}
		return keys
	},
	Init: func() []any { return []any{Entry{}} },
	Step: func(state, input, output any) []any {
		return nextStates(state.(Entry), input.(Operation), output.(Outcome))
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
}

// nextStates returns the possible states of a key after an operation with an outcome, or none if that outcome is
// impossible.
func nextStates(e Entry, c Operation, a Outcome) []any {
	fits := c.Last == 0 || (e.Revision == 0 && e.Value != "") || e.Revision == c.Last
	switch {
	case !c.Write:
		if a.Value != e.Value || (a.Value != "" && e.Revision != 0 && e.Revision != a.Revision) {
			return nil
		}
		if a.Value == "" {
			return []any{e}
		}
		return []any{a.Entry}
	case a.Unknown && fits:
		return []any{e, Entry{Value: c.Value}}
	case a.Unknown, a.Refused && (e.Revision != c.Last || e.Revision == 0):
		return []any{e}
	case a.Refused || !fits || a.Revision <= e.Revision:
		return nil
	}
	return []any{Entry{c.Value, a.Revision}}
}
