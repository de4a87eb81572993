package tracing_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// Far from the end of a stream, only a cheap count is made, because the publishers wait for it. [I-3] [I-21]
func TestMessagesAheadInLargeStream(t *testing.T) {
	t.Parallel()
	const messages = 102_000
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S", Storage: jetstream.MemoryStorage})
	for seq := 1; seq <= messages; seq++ {
		subject := fmt.Sprint("S.", seq%2, ".", seq%2000)
		if seq%1000 == 0 {
			s.publish(t, subject, "")
		} else if err := s.js.Conn().Publish(subject, nil); err != nil {
			t.Fatal(err)
		}
	}
	awaitMessages(t, stream, messages)
	for name, filter := range map[string]string{"all": "S.>", "literal": "S.1.101", "odd": "S.1.*"} {
		createConsumer(t, stream, jetstream.ConsumerConfig{Durable: name, FilterSubject: filter})
	}
	for seq, want := range map[string]string{
		"1":      `all +waiting, next in line\n(?s:.*)odd +waiting, next in line`,
		"101":    `all +waiting, behind 100 others\n(?s:.*)literal +waiting, next in line\n(?s:.*)odd +waiting, behind at most 100 others`,
		"100101": `all +waiting, behind 100,100 others\n(?s:.*)literal +waiting, behind 50 others\n(?s:.*)odd +waiting, behind 50,050 others`,
	} {
		if got := s.run(t, anyVerdict, "--stream", "S", "--seq", seq).Stdout(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got\n%swant %s", got, want)
		}
	}
}
