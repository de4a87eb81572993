package protocol

import (
	"bytes"
	"strings"
	"testing"
)

// tokenEnd and WellFormed examine eight bytes at a time, so this test tries every byte value at every position, in
// arguments of many lengths.
func TestOnlySeparatorsEndAnArgument(t *testing.T) {
	for length := 1; length <= 25; length++ {
		for at := range length {
			for c := range 256 {
				arg := bytes.Repeat([]byte("a"), length)
				arg[at] = byte(c)
				end := length
				if strings.IndexByte(" \t\r\n", byte(c)) >= 0 {
					end = at
				}
				if got := tokenEnd(arg, 0); got != end {
					t.Fatalf("%q ends at %d, want %d", arg, got, end)
				}
				s := []byte("s")
				for i, m := range []LinkMsg{{Subject: arg}, {Subject: s, Reply: arg}, {Subject: s, Origin: arg}, {Subject: s, Account: arg}} {
					if m.WellFormed() != (end == length) {
						t.Fatalf("%q as argument %d: WellFormed is %v", arg, i, m.WellFormed())
					}
				}
			}
		}
	}
	if new(LinkMsg).WellFormed() {
		t.Error("a message without a subject is well formed")
	}
}

func TestParseSizeFast(t *testing.T) {
	for text, want := range map[string]int{
		"0\r\n": 0, "128\r\nx": 128, "999999999\r\n": 999_999_999,
		"": -1, "\r\n": -1, "1": -1, "1\r": -1, "1\n": -1, "1 \r\n": -1, "1\rx": -1, "/\r\n": -1, ":\r\n": -1,
		"0000000001\r\n": -1, "18446744073709551617\r\n": -1,
	} {
		size, end := parseSizeFast([]byte(" "+text), 1)
		if end == 0 {
			size = -1
		}
		if size != want || (want >= 0 && end != 1+strings.IndexByte(text, '\r')) {
			t.Errorf("%q: size %d and end %d, want size %d", text, size, end, want)
		}
	}
}
