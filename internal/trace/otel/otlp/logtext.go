package otlp

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// decodeRPCStatusMessage extracts the error message from the body of an error response. The message is field 2 of a
// google.rpc.Status, or the whole body if the body is plain text. The protobuf is decoded by hand, because importing
// the Status type would pull in the gRPC packages for a single string.
func decodeRPCStatusMessage(body []byte) string {
	for rest := body; len(rest) > 0; {
		number, kind, n := protowire.ConsumeTag(rest)
		if n < 0 {
			break
		}
		rest = rest[n:]
		if number == 2 && kind == protowire.BytesType {
			if text, n := protowire.ConsumeBytes(rest); n >= 0 {
				return string(text)
			}
			break
		}
		n = protowire.ConsumeFieldValue(number, kind, rest)
		if n < 0 {
			break
		}
		rest = rest[n:]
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
