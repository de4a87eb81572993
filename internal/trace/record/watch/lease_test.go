package watch

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// An accepted request has a usable result subject, fits into one log line, and survives being relayed.
func FuzzParseRequest(f *testing.F) {
	f.Add(`{"id":"w-1","account":"APP","subject":"orders.>","client":"a\nb","rate":1000,"slower":5}`)
	f.Add(`{"id":"a.>.b","stop":true}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRequest([]byte(text))
		if err != nil {
			return
		}
		if !subject.ValidLiteral(ResultPrefix+r.ID) || strings.Contains(r.ID, ".") || strings.ContainsAny(r.Describe(), "\r\n\x1b") {
			t.Fatalf("accepted %+v", r)
		}
		relayed, _ := json.Marshal(r)
		if again, err := ParseRequest(relayed); !r.Stop && (err != nil || again != r) {
			t.Fatalf("%+v became %+v: %v", r, again, err)
		}
	})
}
