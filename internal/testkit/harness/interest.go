package harness

import "testing"

// HasInterest reports whether a server has interest in exactly this subject, in any account. The subscriber may be on
// this server or on another.
func HasInterest(t testing.TB, srv Server, subject string) bool {
	t.Helper()
	var page struct {
		List []struct {
			Subject string `json:"subject"`
		} `json:"subscriptions_list"`
	}
	GetJSON(t, srv, "/subsz?subs=1&limit=10000", &page)
	for _, s := range page.List {
		if s.Subject == subject {
			return true
		}
	}
	return false
}
