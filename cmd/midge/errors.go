package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// requireOneArgument checks that a command was given exactly one argument. The error includes the command's first usage
// example.
func requireOneArgument(c *cobra.Command, args []string) error {
	if len(args) == 1 {
		return nil
	}
	example, _, _ := strings.Cut(strings.TrimSpace(c.Example), "\n")
	return remedy.With(fmt.Errorf("%s takes one argument, not %d", c.CommandPath(), len(args)), "for example: %s", example)
}

// silentExitError is an error that carries only an exit status. A command returns it after printing its own error
// messages.
type silentExitError int

// Error returns a text with just the exit status. The text is not meant to be shown to users.
func (e silentExitError) Error() string {
	return fmt.Sprintf("exit status %d", int(e))
}

// exitStatusError is an error together with the status that the program exits with. The program prints the error before
// it exits.
type exitStatusError struct {
	error
	status int
}

// Unwrap returns the error without the status.
func (e *exitStatusError) Unwrap() error { return e.error }

// withExitStatus wraps err so that the program exits with the given status instead of the default of 1.
func withExitStatus(err error, status int) error { return &exitStatusError{err, status} }

// reportError prints err as "midge: text", followed by any advice attached to it with package remedy, and returns the
// exit status. [C-8]
func (p *program) reportError(err error) int {
	var exit silentExitError
	if errors.As(err, &exit) {
		return int(exit)
	}
	status := 1
	if own := (*exitStatusError)(nil); errors.As(err, &own) {
		status = own.status
	}
	text, advice := redact.Text(err.Error()), listAdvice(err)
	if out, isJSON := p.stdout.(*jsonWriter); isJSON && !p.printJSONError(out, text, advice) {
		return status
	}
	fmt.Fprintf(p.stderr, "%s: %s\n", p.name, text)
	for _, lines := range advice {
		fmt.Fprintf(p.stderr, "  %s\n", strings.ReplaceAll(lines, "\n", "\n  "))
	}
	return status
}

// listAdvice returns the advice that is attached to err, the outermost first.
func listAdvice(err error) (list []string) {
	for {
		r, ok := errors.AsType[*remedy.Error](err)
		if !ok {
			return list
		}
		list, err = append(list, r.Advice), r.Unwrap()
	}
}

// exitForStatus returns the error that sets the exit status for a verdict.
func exitForStatus(s outcome.Status) error {
	switch s {
	case outcome.Done:
		return nil
	case outcome.Failed:
		return silentExitError(exitUnhealthy)
	}
	return silentExitError(exitNotDone)
}
