package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

const (
	// outageTimeout is short, because the trace is complete without the answer.
	outageTimeout  = time.Second
	maxOutageLines = 5
)

// describeMissingSubscriber returns lines about who had subscribed to a message that has found no subscriber, or about
// a similar subject, or else about the links that are down. The search for drops tells an ordinary user, as far as its
// permissions and the tracing domains allow. [I-24] [I-56]
func describeMissingSubscriber(nc *nats.Conn, r *tracer.Request, s *tracer.Message, isExplained bool) []string {
	root := s.Collector.Root()
	if root == nil || !root.Message.Midge {
		return nil
	}
	if ending, _ := root.Ending(); ending != link.NoInterest {
		return nil
	}
	subj := r.Subject
	for _, e := range root.Message.Events {
		if e.Type == trace.MappingType && e.To != "" {
			subj = e.To
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), outageTimeout)
	defer cancel()
	// The query has no time, because the clock here may differ from the servers'.
	answer, err := jsclient.New(nc, api.Prefix, outageTimeout).FindDrops(ctx, drops.Query{Absence: true, Subject: subj, Limit: 1})
	if err != nil {
		return nil // midge explain tells it too
	}
	down := slices.DeleteFunc(answer.Missing, func(g drops.Gap) bool { return !g.IsLinkDown })
	a, now := &answer.Absence, time.Now()
	switch {
	case a.Subscriber != nil && !outcome.Judge(root).MayBeHiddenByRule():
		a.Subscriber.Server = link.ShortName(a.Subscriber.Server)
		formatAge := func(t time.Time) string { return wording.Duration(now.Sub(t)) + " ago" }
		return []string{wording.Escape(a.Describe(now, formatAge) + " " + a.Remedy(now))}
	case a.Similar != "" && subj == r.Subject && !isExplained: // an explanation lists the similar subjects itself
		return []string{wording.Escape(drops.DescribeSimilar(a.Similar))}
	case len(down) == 0:
		return nil
	}
	return describeOutages(down, r, s)
}

// describeOutages returns lines about the links that are down.
func describeOutages(down []drops.Gap, r *tracer.Request, s *tracer.Message) (lines []string) {
	lines = []string{outcome.LinksDown.String()}
	var commands []string
	for _, gap := range down[:min(len(down), maxOutageLines)] {
		line, command := gap.Describe(), "as a user of the system account, run: "+s.FormatExplainCommand(r)
		if gap.Behind != "" { // an explanation here sees that far only if the servers share the system account
			name := link.ShortName(gap.Behind)
			line += fmt.Sprintf(" (behind the leafnode connection to %q)", name)
			command = fmt.Sprintf("as a user of the system account of server %q, run: midge explain %s --account ACCOUNT --server URL",
				name, shell.Quote(r.Subject))
		}
		lines = append(lines, "  "+wording.Text(line))
		command = "For the error and its remedy, " + command
		if !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	if len(down) > maxOutageLines {
		lines = append(lines, fmt.Sprintf("  and %d more", len(down)-maxOutageLines))
	}
	return append(lines, commands...)
}
