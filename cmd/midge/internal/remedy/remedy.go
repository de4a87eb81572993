// Package remedy attaches advice to errors, which the command prints below the error.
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

// With adds advice to err: what the user can do about it.
func With(err error, format string, args ...any) error {
	return &Error{err, fmt.Sprintf(format, args...)}
}
