package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/tracer"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/pubsub/watch"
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

// printResponse prints the verdict on the response, and the next step unless an explanation has a better one.
func (p *program) printResponse(r *tracer.Response, withRemedy bool) {
	verdict := string(r.Outcome)
	if r.IsRequestDropped() {
		verdict = fmt.Sprintf("%s for the request, so %s", r.Reason, r.Outcome)
	}
	fmt.Fprintf(p.stdout, "Outcome: %s\n%s\n", verdict, r.Text)
	if r.Remedy != "" && withRemedy {
		fmt.Fprintf(p.stdout, "Next: %s\n", r.Remedy)
	}
}

// printHints prints what follows the tree of a request: its time, what the trace could not see, and what else may be wrong.
func (p *program) printHints(r *tracer.Response) {
	if r.RoundTrip > 0 || len(r.PossibleCauses)+len(r.Unseen)+len(r.Hints) > 0 {
		fmt.Fprintln(p.stdout)
	}
	if r.RoundTrip > 0 {
		fmt.Fprintf(p.stdout, "Round trip: %v\n", r.RoundTrip.Round(time.Microsecond))
	}
	if len(r.PossibleCauses) > 0 {
		fmt.Fprintf(p.stdout, "Possible causes:\n  %s\n", strings.Join(r.PossibleCauses, "\n  "))
	}
	for _, line := range r.Unseen {
		fmt.Fprintf(p.stdout, "Unknown: %s\n", line)
	}
	for _, line := range r.Hints {
		fmt.Fprintln(p.stdout, line)
	}
}

// exitForResponse returns the error that sets the exit status for a response, which may be nil.
func exitForResponse(r *tracer.Response) error {
	if r != nil && r.Outcome != watch.Delivered {
		return silentExitError(exitUnhealthy)
	}
	return nil
}
