package auth

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Algorithms returns the algorithms that the header of a JWT may name at present. A nil Algorithms, or an empty
// result, allows all.
type Algorithms func() []string

// Check returns an error if the algorithm of a token is not allowed. It does not verify the signature.
func (f Algorithms) Check(token string) error {
	if f == nil {
		return nil
	}
	allowed := f()
	if len(allowed) == 0 {
		return nil
	}
	var header struct {
		Algorithm string `json:"alg"`
	}
	encoded, _, _ := strings.Cut(token, ".")
	if text, err := base64.RawURLEncoding.DecodeString(encoded); err == nil {
		_ = json.Unmarshal(text, &header) // a malformed header names no allowed algorithm
	}
	if !slices.ContainsFunc(allowed, func(name string) bool { return strings.EqualFold(name, header.Algorithm) }) {
		return fmt.Errorf("jwt: algorithm not allowed: %.32q", header.Algorithm)
	}
	return nil
}
