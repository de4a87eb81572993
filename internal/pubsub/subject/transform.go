package subject

import "strings"

// Transform rewrites subjects that match a source pattern according to a destination template. It is used for account
// subject mappings, for a stream's subject transform and republish settings, and for imports. The destination of an
// import may use no function other than wildcard references.
//
// A Transform is immutable and safe for concurrent use. It does not retain the subjects that are passed to its
// methods.
type Transform struct {
	source      string
	destination string
	// wildcards holds the zero-based positions of the `*` tokens in source.
	wildcards []int
	// steps has one element for each token of destination, except a final `>`. A step produces one output token, but
	// the split and slice functions may produce several.
	steps []transformStep
	// fullWildcardIndex is the position of the final `>` token of source, or -1 if there is none. The tokens that it
	// matches are appended after the output of the last step.
	fullWildcardIndex int
}

// NewTransform compiles the mapping from src to dest. An empty src means `>`, and dest need not use all the wildcards
// of src. An invalid mapping results in ErrInvalidSubject or a *DestinationError.
func NewTransform(src, dest string) (*Transform, error) {
	if src == "" {
		src = ">"
	}
	t, err := newTransform(src, dest)
	if err != nil {
		return nil, err
	}
	if err := t.compile(false); err != nil {
		return nil, err
	}
	return t, nil
}

// NewImportTransform compiles the mapping from the exported subject src to the local subject dest of an import. The
// n-th `*` in dest refers to the n-th `*` in src, and `$n` or {{wildcard(n)}} may be used to reorder them. No other
// function is allowed and dest must use every wildcard of src, because subjects must be mapped in both directions.
//
func NewImportTransform(src, dest string) (*Transform, error) {
	t, err := newTransform(src, wildcardsToReferences(dest))
	if err != nil {
		return nil, err
	}
	if err := t.compile(true); err != nil {
		return nil, err
	}
	used := make(map[int]bool, len(t.wildcards))
	for i := range t.steps {
		if t.steps[i].function == wildcard {
			used[t.steps[i].tokenIndex] = true
		}
	}
	if len(used) < len(t.wildcards) {
		return nil, &DestinationError{Problem: ProblemUnusedWildcard, Token: t.destination}
	}
	return t, nil
}

// wildcardsToReferences replaces the `*` tokens in an import's destination with the references $1, $2 and so on.
func wildcardsToReferences(dest string) string {
	if !HasWildcard(dest) {
		return dest
	}
	var b strings.Builder
	n := 0
	for token := range Tokens(dest) {
		if b.Len() > 0 {
			b.WriteByte(Separator)
		}
		if isWildcard(token) {
			n++
			token = wildcardReference(n)
		}
		b.WriteString(token)
	}
	return b.String()
}

// newTransform validates src and returns a Transform that records the positions of its wildcards. The caller must
// still compile the destination.
func newTransform(src, dest string) (*Transform, error) {
	if !Valid(src) {
		return nil, ErrInvalidSubject
	}
	t := &Transform{source: src, destination: dest, fullWildcardIndex: -1}
	position := 0
	for token := range Tokens(src) {
		switch token {
		case "*":
			t.wildcards = append(t.wildcards, position)
		case ">":
			t.fullWildcardIndex = position
		}
		position++
	}
	return t, nil
}

// Source returns the pattern that a subject must match to be rewritten by t.
func (t *Transform) Source() string { return t.source }

// Destination returns the destination template of t. For an import transform, the `*` tokens have been replaced with
// $1, $2 and so on.
func (t *Transform) Destination() string { return t.destination }

// Apply returns the rewritten subject and true, or "" and false if subject does not match the source pattern.
func (t *Transform) Apply(subject string) (string, bool) {
	if !Matches(subject, t.source) {
		return "", false
	}
	var buf [128]byte
	return string(t.Append(buf[:0], []byte(subject))), true
}

// Inverse returns the transform that maps t's destination back to its source. A transform has an inverse only if it
// uses every wildcard of its source and no function other than wildcard references, as import transforms do.
// Otherwise Inverse returns ErrNotInvertible. If the destination uses a wildcard more than once, the inverse reads
// the first occurrence.
func (t *Transform) Inverse() (*Transform, error) {
	inverse := &Transform{fullWildcardIndex: -1}
	var source, destination []string
	// This map takes the token position of a wildcard in t.source to the number n by which the inverse refers to that
	// wildcard ($n). It has entries only for the wildcards that the destination uses.
	used := make(map[int]int)
	for position := range t.steps {
		s := &t.steps[position]
		switch s.function {
		case literal:
			source = append(source, string(s.text))
		case wildcard:
			source = append(source, "*")
			inverse.wildcards = append(inverse.wildcards, position)
			if used[s.tokenIndex] == 0 {
				used[s.tokenIndex] = len(inverse.wildcards)
			}
		default:
			return nil, ErrNotInvertible
		}
	}
	if len(used) < len(t.wildcards) {
		return nil, ErrNotInvertible
	}
	position := 0
	for token := range Tokens(t.source) {
		switch token {
		case "*":
			n := used[position]
			destination = append(destination, wildcardReference(n))
			inverse.steps = append(inverse.steps, transformStep{function: wildcard, tokenIndex: inverse.wildcards[n-1]})
		case ">":
			inverse.fullWildcardIndex = len(source)
			source, destination = append(source, token), append(destination, token)
		default:
			destination = append(destination, token)
			inverse.steps = append(inverse.steps, transformStep{function: literal, text: []byte(token)})
		}
		position++
	}
	inverse.source = strings.Join(source, ".")
	inverse.destination = strings.Join(destination, ".")
	return inverse, nil
}
