package subject

import (
	"slices"
	"strconv"
	"strings"
)

// mappingFunction identifies the mapping function that a step applies to a subject.
type mappingFunction uint8

const (
	literal        mappingFunction = iota // outputs a fixed token
	wildcard                              // copies the token that a `*` matched
	partition                             // hashes tokens to a bucket number
	random                                // picks a random bucket number
	split                                 // splits a token at each delimiter
	splitFromLeft                         // splits a token in two, n bytes from its start
	splitFromRight                        // splits a token in two, n bytes from its end
	sliceFromLeft                         // cuts a token into pieces of n bytes, from its start
	sliceFromRight                        // cuts a token into pieces of n bytes, from its end
	left                                  // keeps the first n bytes of a token
	right                                 // keeps the last n bytes of a token
)

// transformStep is the compiled form of one token of a transform's destination.
type transformStep struct {
	function mappingFunction
	// tokenIndex is the zero-based position of the input token to which the function is applied.
	tokenIndex int
	// number is the function's numeric argument: a number of buckets, a length in bytes or a byte offset.
	number int
	// text is the token to output for a literal step, or the delimiter for the split function.
	text []byte
	// keys holds the positions of the tokens that the partition function hashes. If it is empty, the whole subject is
	// hashed.
	keys []int
}

// functionSignature describes one function of the mapping language.
type functionSignature struct {
	// words is the function's name, split into words, such as "split", "from", "left". In a mapping, the first letter
	// of each word may be in upper or lower case.
	words    []string
	function mappingFunction
	// min and max bound the number of arguments. A max of -1 means that there is no upper bound.
	min, max int
}

var signatures = []functionSignature{
	{[]string{"wildcard"}, wildcard, 1, 1},
	{[]string{"partition"}, partition, 1, -1},
	{[]string{"random"}, random, 1, 1},
	{[]string{"split"}, split, 2, 2},
	{[]string{"split", "from", "left"}, splitFromLeft, 2, 2},
	{[]string{"split", "from", "right"}, splitFromRight, 2, 2},
	{[]string{"slice", "from", "left"}, sliceFromLeft, 2, 2},
	{[]string{"slice", "from", "right"}, sliceFromRight, 2, 2},
	{[]string{"left"}, left, 2, 2},
	{[]string{"right"}, right, 2, 2},
}

// wildcardReference returns "$n", the destination token that refers to the n-th wildcard of the source, counting
// from 1.
func wildcardReference(n int) string { return "$" + strconv.Itoa(n) }

// compile parses t.destination and fills in t.steps.
func (t *Transform) compile(forImport bool) error {
	// The destination is split at every dot, even inside a function's arguments. As in nats-server, the pieces of
	// such a function become literal tokens.
	tokens := slices.Collect(Tokens(t.destination))
	full := tokens[len(tokens)-1] == ">"
	if full != (t.fullWildcardIndex >= 0) {
		// It is an error if the source ends with ">" but the destination does not, or the other way round. As in
		// nats-server, the error for an invalid destination token takes precedence.
		for _, token := range tokens {
			if _, err := t.parseToken(token, forImport); err != nil {
				return err
			}
		}
		return ErrInvalidSubject
	}
	if full {
		tokens = tokens[:len(tokens)-1]
	}
	for _, token := range tokens {
		s, err := t.parseToken(token, forImport)
		if err != nil {
			return err
		}
		if s.function == literal && !ValidLiteral(token) {
			return ErrInvalidSubject
		}
		t.steps = append(t.steps, s)
	}
	return nil
}

// parseToken compiles one destination token.
func (t *Transform) parseToken(token string, forImport bool) (transformStep, error) {
	s := transformStep{function: literal, text: []byte(token)}
	if n, ok := strings.CutPrefix(token, "$"); ok {
		index, err := strconv.Atoi(n)
		if err != nil {
			return s, nil // a `$` that is not followed by a number is literal text
		}
		s = transformStep{function: wildcard}
		s.tokenIndex, err = t.wildcardPosition(index, token)
		return s, err
	}
	if !strings.HasPrefix(token, "{{") || !strings.HasSuffix(token, "}}") || token == "{{}}" {
		return s, nil
	}
	name, list, ok := cutCall(token)
	if !ok {
		return s, &DestinationError{Problem: ProblemFunction, Token: token}
	}
	return t.parseCall(token, name, list, forImport)
}

// cutCall splits a token of the form {{name(args)}}. The name is "" if the token has another form.
func cutCall(token string) (name, args string, ok bool) {
	call, isOpened := strings.CutPrefix(token, "{{")
	call, isClosed := strings.CutSuffix(call, "}}")
	name, args, _ = strings.Cut(strings.TrimSpace(call), "(")
	args, hasArgs := strings.CutSuffix(args, ")")
	if !isOpened || !isClosed || !hasArgs {
		return "", "", false
	}
	return strings.TrimSpace(name), args, true
}

// parseCall compiles a call of the named mapping function. argText is the text between the parentheses.
func (t *Transform) parseCall(token, name, argText string, forImport bool) (transformStep, error) {
	fail := func(problem string) (transformStep, error) {
		return transformStep{}, &DestinationError{Problem: problem, Token: token}
	}
	if isHash, _ := classifyHashFunction(name); isHash { // an account's own mappings have been expanded
		return fail(ProblemContext)
	}
	i := slices.IndexFunc(signatures, func(s functionSignature) bool { return matchesFunctionName(name, s.words) })
	if i < 0 {
		return fail(ProblemFunction)
	}
	var args []string
	if strings.TrimSpace(argText) != "" {
		args = strings.Split(argText, ",")
	}
	for i := range args {
		args[i] = strings.TrimSpace(args[i])
	}
	called := &signatures[i]
	switch {
	case forImport && called.function != wildcard:
		return fail(ProblemImportFunction)
	case len(args) < called.min:
		return fail(ProblemTooFewArgs)
	case called.max >= 0 && len(args) > called.max:
		return fail(ProblemTooManyArgs)
	}
	return t.parseArguments(token, called.function, args)
}

// parseArguments parses the arguments of the mapping function f and returns the resulting step.
func (t *Transform) parseArguments(token string, f mappingFunction, args []string) (transformStep, error) {
	s := transformStep{function: f}
	numbers := make([]int, len(args))
	for i, arg := range args {
		if f == split && i == 1 {
			if strings.ContainsAny(arg, " \t\r\n") {
				return s, &DestinationError{Problem: ProblemArgument, Token: token}
			}
			s.text = []byte(arg)
			continue
		}
		n, err := strconv.ParseInt(arg, 10, 32)
		if err != nil {
			return s, &DestinationError{Problem: ProblemArgument, Token: token}
		}
		numbers[i] = int(n)
	}
	var err error
	switch f {
	case partition, random:
		if numbers[0] < 0 {
			return s, &DestinationError{Problem: ProblemArgument, Token: token}
		}
		s.number = numbers[0]
		for _, n := range numbers[1:] {
			key, err := t.wildcardPosition(n, token)
			if err != nil {
				return s, err
			}
			s.keys = append(s.keys, key)
		}
	case wildcard, split:
		s.tokenIndex, err = t.wildcardPosition(numbers[0], token)
	default:
		s.tokenIndex, err = t.wildcardPosition(numbers[0], token)
		s.number = numbers[1]
	}
	return s, err
}

// wildcardPosition returns the token position of the n-th `*` in the source, where n counts from 1.
func (t *Transform) wildcardPosition(n int, token string) (int, error) {
	if n < 1 || n > len(t.wildcards) {
		return 0, &DestinationError{Problem: ProblemIndex, Token: token, Index: n}
	}
	return t.wildcards[n-1], nil
}

// matchesFunctionName reports whether name is the concatenation of words, ignoring only the case of each word's first
// letter. For example, splitFromLeft matches, but SPLITFROMLEFT does not.
func matchesFunctionName(name string, words []string) bool {
	for _, word := range words {
		if len(name) < len(word) || strings.ToLower(name[:1]) != word[:1] || name[1:len(word)] != word[1:] {
			return false
		}
		name = name[len(word):]
	}
	return name == ""
}
