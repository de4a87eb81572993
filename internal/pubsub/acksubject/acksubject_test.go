package acksubject

import (
	"bytes"
	"testing"
)

func FuzzParse(f *testing.F) {
	valid := Numbers{1, 2, 3, 4, 5}
	for subj, want := range map[string]struct {
		names string
		Numbers
	}{
		"$JS.ACK.S.C.1.2.3.4.5":                    {"S C", valid},
		"$JS.ACK._.hash.S.C.1.2.3.4.5":             {"S C", valid},
		"$JS.ACK._.hash.S.C.1.2.3.4.5.token":       {"S C", valid},
		"$JS.ACK._.hash.S.C.*.*.*.*.>":             {names: "S C"},
		"$JS.ACK.S.C.>":                            {names: "S C"},
		"$JS.ACK.S.C.1.2.3.4.5.6":                  {names: "S C"},
		"$JS.ACK.S.C.1.2..4.5":                     {names: "S C"},
		"$JS.ACK.S.C.1.18446744073709551616.3.4.5": {names: "S C"},
		"$JS.ACK.S.C.1.2.3.9223372036854775808.5":  {names: "S C"},
		"a.b.S.C.1.2.3.4.5":                        {names: " "},
	} {
		b := []byte(subj)
		f.Add(b)
		stream, consumer := Names(b)
		got, ok := Parse(b)
		if string(stream)+" "+string(consumer) != want.names || got != want.Numbers || ok != (got == valid) {
			f.Errorf("%s: %q, %q, %v, %v; want %v", subj, stream, consumer, got, ok, want)
		}
		if n := testing.AllocsPerRun(10, func() { Parse(b) }); n != 0 {
			f.Errorf("%s: %v allocations", subj, n)
		}
	}
	f.Fuzz(func(t *testing.T, subj []byte) {
		stream, consumer := Names(subj)
		if _, ok := Parse(subj); ok && !bytes.Contains(subj, []byte("."+string(stream)+"."+string(consumer)+".")) {
			t.Errorf("%q has no names %q and %q", subj, stream, consumer)
		}
	})
}
