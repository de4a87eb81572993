package mqtt

// An owner token identifies a connection among those of all servers. It has three fields, separated by hyphens: the
// time by its server's wall clock, as 16 hexadecimal digits; the server's instance; and a number that the instance
// counts up.

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// maxTokenLead is how far ahead of this server's clock a token may be, and still say when its connection began.
const maxTokenLead = time.Minute

// newOwnerToken returns a new token. Tokens sort by time.
func (s *Server) newOwnerToken() string {
	return fmt.Sprintf("%016x-%s-%d", s.tokenClock().UnixNano(), s.instance, s.numTokens.Add(1))
}

// tokenInstance returns the instance of the server that created a token, or "" if the token is malformed.
func tokenInstance(token string) string {
	_, rest, _ := strings.Cut(token, "-")
	instance, _, _ := strings.Cut(rest, "-")
	return instance
}

// isLaterToken reports whether token was created after own, which is one of this server's. The clocks decide only if
// token is another instance's, because this server's clock may have been set back in between.
func isLaterToken(token, own string) bool {
	if tokenInstance(token) != tokenInstance(own) {
		return token > own
	}
	number := func(t string) uint64 {
		n, _ := strconv.ParseUint(t[strings.LastIndexByte(t, '-')+1:], 10, 64) // 0 if it is malformed
		return n
	}
	return number(token) > number(own)
}

// isTokenFromFuture reports whether another instance created the token while its clock was ahead.
func (s *Server) isTokenFromFuture(token string) bool {
	digits, _, _ := strings.Cut(token, "-")
	nanos, err := strconv.ParseInt(digits, 16, 64)
	return err == nil && tokenInstance(token) != s.instance && time.Unix(0, nanos).After(s.tokenClock().Add(maxTokenLead))
}
