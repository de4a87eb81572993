package harness

import (
	"encoding/base64"
	"regexp"
	"strings"
)

// Canary is the text that a test puts into what must stay secret: payloads, passwords, tokens and redacted headers. It
// does not belong in subjects and names, which events show. A [Bystander] that sees it fails the test.
const Canary = "canary-7c1e9d40"

// base64Run matches text in either alphabet of base64 that is long enough to hold the canary.
var base64Run = regexp.MustCompile(`[A-Za-z0-9+/_-]{20,}`)

var toStandardAlphabet = strings.NewReplacer("-", "+", "_", "/")

// HasCanary reports whether text has the [Canary], plainly or in up to three layers of base64. There are two, for
// example, when a stored message with a wrapped header is read through the JetStream API.
func HasCanary(text string) bool { return hasCanaryWithin(text, 3) }

func hasCanaryWithin(text string, layers int) bool {
	if found := strings.Contains(text, Canary); found || layers == 0 {
		return found
	}
	for _, run := range base64Run.FindAllString(text, -1) {
		run = toStandardAlphabet.Replace(run)
		for skip := range 4 { // the run may begin with letters that are not part of the encoding
			decoded, _ := base64.RawStdEncoding.DecodeString(run[skip:]) // returns what precedes an incomplete end
			if hasCanaryWithin(string(decoded), layers-1) {
				return true
			}
		}
	}
	return false
}
