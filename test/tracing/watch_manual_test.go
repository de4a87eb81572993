package tracing_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The commands of the how-to print what that page shows, apart from times and connection ids.
func TestWatchHowTo(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/how-to/watch.md")
	if err != nil {
		t.Fatal(err)
	}
	page, config := string(text), ""
	for _, block := range regexp.MustCompile("(?s)```conf\n(.*?)```").FindAllStringSubmatch(page, 2) {
		config += block[1]
	}
	srv := harness.StartEmbedded(t, strings.Replace(config, "jetstream: enabled", watchStore(t), 1))
	billing := watchClient(t, srv, "billing", "billing")
	addWatchStream(t, billing, &nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.new"}})
	harness.Subscribe(t, billing, "orders.new")
	web, kiosk := watchClient(t, srv, "shop", "web"), watchClient(t, srv, "shop", "kiosk")

	examples := regexp.MustCompile("(?s)```console\n\\$ midge (trace watch [^\n]*)\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(examples) != 3 {
		t.Fatalf("found %d commands, want 3", len(examples))
	}
	var commands []*harness.Command
	for _, e := range examples {
		c := harness.StartCommand(t, append(strings.Fields(strings.ReplaceAll(e[1], "'", "")), "--server", srv.URL())...)
		c.AwaitOutput(t, "Watching ")
		commands = append(commands, c)
	}
	for i, subject := range []string{"orders.new", "orders.neu", "orders.refund"} {
		harness.Publish(t, []*nats.Conn{web, kiosk, web}[i], subject, "{}")
		for j, c := range commands {
			if strings.Contains(examples[j][2], subject) || j == 0 {
				c.AwaitOutput(t, subject)
			}
		}
	}
	variable := regexp.MustCompile(`\d\d:\d\d:[\d.]+|[\d.]+[nµm]?s\b|cid:\d+|version:\S+|\s`)
	for i, c := range commands {
		c.Interrupt(t)
		got, want := c.Stderr()+c.Stdout(), examples[i][2] // a page may leave out the end
		if want == "" || !strings.HasPrefix(variable.ReplaceAllString(got, ""), variable.ReplaceAllString(want, "")) {
			t.Errorf("the output of midge %s differs from the page", examples[i][1])
		}
	}
}
