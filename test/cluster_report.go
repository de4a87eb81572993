package test

// This file builds the report that a failed test prints.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/server"
)

const (
	// maxSectionLines limits each section of the report to its last lines.
	maxSectionLines = 40
	// lastMessagesDelay lets the servers read the messages that the test published just before it failed.
	lastMessagesDelay = 50 * time.Millisecond
)

func (c *Cluster) buildReport() string {
	<-time.After(lastMessagesDelay)
	undelivered := summarizeMessages(c.Undelivered())
	if len(undelivered) == 0 {
		undelivered = []string{"none"}
	}
	var faults, states []string
	for _, f := range c.Faults() {
		faults = append(faults, fmt.Sprintf("%d: %s on %q, hits: %d", f.ID, f.Action, f.Subject, f.Hits))
	}
	for _, n := range c.system.Nodes() {
		if state := n.State(); state != devcluster.Running {
			states = append(states, fmt.Sprintf("%s: %s", n.Name, state))
		}
	}
	return "midge: the test has failed\n" +
		formatSection("Messages that were not delivered, or lost their reply", undelivered) +
		formatSection("Consumers with outstanding messages", c.listBacklogs()) +
		formatSection("Injected faults", faults) +
		formatSection("Stalled connections", c.system.Sandbox.DescribeStalledClients()) +
		formatSection("Servers that are not running normally", states) +
		c.logs.format()
}

// formatSection returns a title and its indented lines, or "" if there are no lines.
func formatSection(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	if len(lines) > maxSectionLines {
		title += fmt.Sprintf(" (the last %d of %d)", maxSectionLines, len(lines))
		lines = lines[len(lines)-maxSectionLines:]
	}
	return title + ":\n  " + strings.Join(lines, "\n  ") + "\n"
}

// summarizeMessages returns one line for each combination of subject, publisher and reason, so that many identical
// delivery failures do not bury a rare one.
func summarizeMessages(list []Message) (lines []string) {
	keyOf := func(m *Message) [4]string { return [4]string{m.Account, m.Subject, m.Client, m.Reason} }
	counts := make(map[[4]string]int)
	for i := range list {
		counts[keyOf(&list[i])]++
	}
	for i := range list {
		m := &list[i]
		switch n := counts[keyOf(m)]; {
		case n == 1:
			lines = append(lines, m.String())
		case n > 1:
			lines = append(lines, fmt.Sprintf("%v (and %d more like it)", m, n-1))
		}
		delete(counts, keyOf(m))
	}
	return lines
}

// listBacklogs returns a line for each consumer that has undelivered or unacknowledged messages.
func (c *Cluster) listBacklogs() (lines []string) {
	for _, n := range c.system.Nodes() {
		if n.State() != devcluster.Stopped {
			lines = append(lines, listServerBacklogs(n.Server())...)
		}
	}
	slices.Sort(lines)
	return lines
}

// listServerBacklogs is like Cluster.listBacklogs, for the streams that srv leads.
func listServerBacklogs(srv *server.Server) (lines []string) {
	info, err := srv.Jsz(&server.JSzOptions{Accounts: true, Streams: true, Consumer: true})
	if err != nil {
		return []string{fmt.Sprintf("%s: %v", srv.Name(), err)}
	}
	for _, account := range info.AccountDetails {
		for i := range account.Streams {
			for _, c := range account.Streams[i].Consumer {
				if (c.NumPending > 0 || c.NumAckPending > 0) && srv.JetStreamIsStreamLeader(account.Id, c.Stream) {
					lines = append(lines, fmt.Sprintf("stream %q, consumer %q: %d not delivered yet, %d not acknowledged, %d waiting pull requests",
						c.Stream, c.Name, c.NumPending, c.NumAckPending, c.NumWaiting))
				}
			}
		}
	}
	return lines
}
