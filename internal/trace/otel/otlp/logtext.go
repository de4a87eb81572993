package otlp

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"
)

// decodeRPCStatusMessage extracts the error message from the body of an error response: that of a google.rpc.Status, or
// the whole body if it is plain text. Importing Status would pull in the gRPC packages, and a partial success begins
// with the same two fields.
func decodeRPCStatusMessage(body []byte) string {
	var status collectorpb.ExportTracePartialSuccess
	if proto.Unmarshal(body, &status) == nil && status.GetErrorMessage() != "" {
		return status.GetErrorMessage()
	}
	if !utf8.Valid(body) {
		return ""
	}
	return strings.TrimSpace(string(body))
}

// maxLoggedTextBytes is the maximum number of bytes of a response's text that is logged. [O-34]
const maxLoggedTextBytes = 200

// secretRedactor removes secrets from text that is to be logged. It lists the secrets, longest first. [O-13]
type secretRedactor []string

// minSecretLen is the minimum length of a secret that is redacted from log texts. Redacting shorter strings, such as a
// short user name or a short word of a header, would only make the texts unreadable.
const minSecretLen = 4

func newSecretRedactor(s *Settings) secretRedactor {
	var list secretRedactor
	add := func(text string) {
		if len(text) >= minSecretLen {
			list = append(list, text, url.QueryEscape(text), url.PathEscape(text), base64.StdEncoding.EncodeToString([]byte(text)))
		}
	}
	for _, value := range s.Headers {
		add(value)
		for part := range strings.FieldsSeq(value) { // also redact the token alone, as in "Bearer <token>"
			if !strings.EqualFold(part, "Bearer") && !strings.EqualFold(part, "Basic") {
				add(part)
			}
		}
	}
	if u := s.Endpoint.User; u != nil {
		password, ok := u.Password()
		// Without a password, the user name is a token and therefore secret.
		if !ok {
			add(u.Username())
		}
		add(password)
		add(u.Username() + ":" + password)
	}
	add(s.Endpoint.RawQuery)
	for _, values := range s.Endpoint.Query() {
		for _, v := range values {
			add(v)
		}
	}
	slices.SortFunc(list, func(a, b string) int { return len(b) - len(a) })
	return slices.Compact(list)
}

// redactAndQuote makes untrusted text safe to log: it redacts the secrets, and then shortens and quotes the text.
func (list secretRedactor) redactAndQuote(text string) string {
	text = list.redact(text)
	if len(text) > maxLoggedTextBytes {
		text = strings.ToValidUTF8(text[:maxLoggedTextBytes], "") + "..."
	}
	return strconv.Quote(text)
}

func (list secretRedactor) redact(text string) string {
	for _, s := range list {
		text = strings.ReplaceAll(text, s, "***")
	}
	return text
}
