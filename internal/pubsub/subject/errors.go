package subject

import (
	"errors"
	"fmt"
)

var (
	// ErrInvalidSubject is returned if the source or destination of a transform is not a valid subject, or if only
	// one of the two ends with `>`.
	ErrInvalidSubject = errors.New("invalid subject")
	// ErrNotInvertible is the error for inverting a transform that loses or changes tokens.
	ErrNotInvertible = errors.New("transform cannot be inverted")
	// ErrUnknownFunction is the error for text in double braces that ExpandPattern cannot replace.
	ErrUnknownFunction = errors.New("unknown function: the text in {{ }} has to be account-hash(), or account-hash-import() in an import, and a whole token")
)

// DestinationError is the error for an invalid mapping destination. Its text matches nats-server's, because users see
// it in configuration errors and JetStream API responses.
type DestinationError struct {
	// Problem describes what is wrong. It is one of the Problem constants.
	Problem string
	// Token is the destination token, or whole destination, that has the problem.
	Token string
	// Index is the wildcard number that is out of range. It is set only if Problem is ProblemIndex.
	Index int
}

// The values of DestinationError.Problem.
const (
	ProblemIndex          = "wildcard index out of range"
	ProblemFunction       = "unknown function"
	ProblemContext        = "function is not available in this context"
	ProblemTooFewArgs     = "not enough arguments passed to the function"
	ProblemTooManyArgs    = "too many arguments passed to the function"
	ProblemArgument       = "function argument is invalid or in the wrong format"
	ProblemUnusedWildcard = "not using all of the token wildcard(s)"
	ProblemImportFunction = "the only mapping function allowed for import transforms is {{Wildcard()}}"
)

// Error returns the same text as nats-server does for this problem.
func (e *DestinationError) Error() string {
	text := fmt.Sprintf("invalid mapping destination: %s in %s", e.Problem, e.Token)
	if e.Problem == ProblemIndex {
		text += fmt.Sprintf(": [%d]", e.Index)
	}
	return text
}
