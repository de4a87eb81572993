package conflang

import "testing"

// An error message may quote a bcrypt-like word only if the word is too short to contain a hash.
func TestBcryptStub(t *testing.T) {
	for word, want := range map[string]bool{
		"2b$04$abc": true,
		"2b$04$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234": false,
		"2secret": false,
		"2b":      false,
	} {
		if got := isTruncatedBcryptHash(word); got != want {
			t.Errorf("%q: %v", word, got)
		}
	}
}
