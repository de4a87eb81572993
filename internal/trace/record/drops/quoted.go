package drops

// Some errors of a stream quote the values of headers, which watches and spans hide like the headers themselves. [D-12]

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/trace"
)

// quotingErrors has the beginnings of those errors, and the headers whose values follow, separated by " vs ".
var quotingErrors = map[string][]string{
	traceQuotesIDs:           {"Nats-Expected-Last-Msg-Id", IDHeader},
	"rollup value invalid: ": {"Nats-Rollup"},
}

const errorKey = `"error":`

var errorMember = regexp.MustCompile(errorKey + `"(?:[^"\\]|\\.)*"`)

// RedactErrors returns a trace message whose errors quote no header that isHidden reports. It does not modify text.
func RedactErrors(text []byte, isHidden func(name string) bool) []byte {
	for start := range quotingErrors {
		if !bytes.Contains(text, []byte(start)) {
			continue
		}
		return errorMember.ReplaceAllFunc(text, func(member []byte) []byte {
			var message string
			if json.Unmarshal(member[len(errorKey):], &message) != nil {
				return member
			}
			redacted, _ := json.Marshal(RedactError(message, isHidden)) // a string can be encoded
			return append([]byte(errorKey), redacted...)
		})
	}
	return text
}

// RedactError is like RedactErrors, for the text of one error.
func RedactError(message string, isHidden func(name string) bool) string {
	for start, names := range quotingErrors {
		if values, isQuoting := strings.CutPrefix(message, start); isQuoting {
			return start + redactQuoted(values, names, isHidden)
		}
	}
	return message
}

// redactQuoted redacts the quoted values of the named headers. What it cannot parse is redacted too.
func redactQuoted(text string, names []string, isHidden func(name string) bool) string {
	const separator = " vs "
	var values []string
	for _, name := range names {
		value, err := strconv.QuotedPrefix(text)
		text = strings.TrimPrefix(text[len(value):], separator)
		if err != nil || isHidden(name) {
			value = strconv.Quote(trace.Redacted)
		}
		values = append(values, value)
	}
	return strings.Join(values, separator)
}
