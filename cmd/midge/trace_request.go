package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracer"
)

// registerRequestFlags adds the flags with which midge trace follows a response. [I-40]
func (f *traceFlags) registerRequestFlags(c *cobra.Command) {
	c.Flags().BoolVar(&f.isRequest, "request", false, "deliver the message as a request, and trace its response too")
	c.Flags().DurationVar(&f.responseTimeout, "response-timeout", watch.DefaultResponseTimeout, "with --request, how long to wait for the response")
}

// checkResponseTimeout validates --response-timeout.
func checkResponseTimeout(timeout time.Duration) error {
	if timeout <= 0 || timeout > watch.MaxResponseTimeout {
		return remedy.With(fmt.Errorf("--response-timeout must be positive and at most %v, but is %v", watch.MaxResponseTimeout, timeout),
			"for example: --response-timeout 30s")
	}
	return nil
}

var errTimeoutNeedsRequest = remedy.With(errors.New("--response-timeout is for a request"), "add --request")

// exitForMessage returns the error that sets the exit status of midge trace. A message that was only traced has no work
// to be done, and only --follow asks about consumers.
func exitForMessage(r *tracer.Request, s *tracer.Message) error {
	if !r.Deliver {
		return nil
	}
	facts := outcome.Facts{Root: s.Collector.Root()}
	if s.Response != nil {
		facts.Response = &s.Response.Response
	}
	if r.Follow > 0 {
		facts.Stored = timeline.ListFacts(buildTimeline(s))
	}
	return exitForStatus(outcome.Decide(facts).Status)
}
