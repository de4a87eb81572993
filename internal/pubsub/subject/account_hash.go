package subject

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/token"
)

// accountHashLen is the length of an account's hash, which acknowledgement subjects have too.
const accountHashLen = 8

// ExpandAccountHashes replaces each token {{account-hash()}} of s with the hash of the account's name, and each
// {{account-hash-import()}} with that of the exporter's. The exporter is "" unless s belongs to an import. After an
// error, the result is s.
func ExpandAccountHashes(s, account, exporter string) (string, error) {
	if !HasFunction(s) {
		return s, nil
	}
	tokens := slices.Collect(Tokens(s))
	for i, t := range tokens {
		name, args, _ := cutCall(t)
		isHash, isOfExporter := classifyHashFunction(name)
		switch {
		case !isHash:
		case strings.TrimSpace(args) != "":
			return s, &DestinationError{Problem: ProblemTooManyArgs, Token: t}
		case !isOfExporter:
			tokens[i] = token.HashName(account, accountHashLen)
		case exporter == "":
			return s, &DestinationError{Problem: ProblemContext, Token: t}
		default:
			tokens[i] = token.HashName(exporter, accountHashLen)
		}
	}
	return strings.Join(tokens, "."), nil
}

// ExpandPattern is like ExpandAccountHashes, for a subject that messages are matched against. Any other function in it
// is an error: as literal text, it would match none of the messages that were meant.
func ExpandPattern(s, account, exporter string) (string, error) {
	expanded, err := ExpandAccountHashes(s, account, exporter)
	if err == nil && HasFunction(expanded) {
		return s, ErrUnknownFunction
	}
	return expanded, err
}

// HasFunction reports whether s has text in double braces.
func HasFunction(s string) bool {
	_, rest, _ := strings.Cut(s, "{{")
	return strings.LastIndex(rest, "}}") > 0
}

func classifyHashFunction(name string) (isHash, isOfExporter bool) {
	isOfExporter = matchesFunctionName(name, []string{"account-", "hash-", "import"})
	return isOfExporter || matchesFunctionName(name, []string{"account-", "hash"}), isOfExporter
}
