// Package remedy attaches advice to errors. The midge command prints the advice below the error message.
package remedy

import "fmt"

// Error is an error with advice.
type Error struct {
	error
	Advice string
}

// Unwrap returns the error without the advice.
func (e *Error) Unwrap() error {
	return e.error
}

// With wraps err with advice that tells the user how to fix the problem.
func With(err error, format string, args ...any) error {
	return &Error{err, fmt.Sprintf(format, args...)}
}
