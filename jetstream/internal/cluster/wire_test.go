package cluster

import (
	"strings"
	"testing"
)

func TestMessageCarriesNamesOfEveryLength(t *testing.T) {
	for n := 1; n <= 255; n++ {
		name := strings.Repeat("n", n)
		h, frame, err := parseMessage(new(flowControl).wrapFrame(nil, name, 7, []byte("frame")))
		if err != nil || h.server != name || h.run != 7 || string(frame) != "frame" {
			t.Fatalf("a name of %d bytes: header %+v, frame %q, error %v", n, h, frame, err)
		}
	}
}
