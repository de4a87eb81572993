package release_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// request stands in for the NATS CLI where only Go is installed. It makes the request of each command that
// the tutorial uses, and prints the facts that the page shows in the CLI's words.
func request(t *testing.T, args []string) (string, error) {
	after := func(flag string) string { return args[slices.Index(args, flag)+1] }
	nc, err := nats.Connect(after("-s"))
	if err != nil {
		return "", err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return "", err
	}
	switch words := args[2:]; {
	case words[0] == "pub" && slices.Contains(words, "--jetstream"):
		// The CLI does not retry when there are no responders.
		ack, err := js.Publish(t.Context(), words[1], []byte(words[2]), jetstream.WithRetryAttempts(0))
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("00:00:00 Stored in Stream: %s Sequence: %d\n", ack.Stream, ack.Sequence), nil
	case words[0] == "stream" && words[1] == "add":
		replicas, err := strconv.Atoi(after("--replicas"))
		if err == nil {
			_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: words[2], Subjects: []string{after("--subjects")}, Replicas: replicas})
		}
		return "Stream " + words[2] + " was created\n", err
	case words[0] == "stream" && words[1] == "info":
		stream, err := js.Stream(t.Context(), words[2])
		if err != nil {
			return "", err
		}
		return describe(stream.CachedInfo()), nil
	}
	t.Fatalf("no stand-in for nats %s", strings.Join(args, " "))
	return "", nil
}

func describe(info *jetstream.StreamInfo) string {
	var b strings.Builder
	if c := info.Cluster; c != nil && c.Leader != "" {
		fmt.Fprintf(&b, "Leader: %s\n", c.Leader)
		for _, r := range c.Replicas {
			state := "outdated"
			if r.Current {
				state = "current"
			}
			if r.Offline {
				state += ", OFFLINE"
			}
			fmt.Fprintf(&b, "Replica: %s, %s, seen %v ago\n", r.Name, state, r.Active)
		}
	}
	fmt.Fprintf(&b, "Messages: %d\n", info.State.Msgs)
	return b.String()
}
