package operator

import (
	"fmt"

	"github.com/nats-io/jwt/v2"
)

// NewTrustFromClaims is like NewTrust, but takes operator claims that the caller has already decoded.
func NewTrustFromClaims(operators []*jwt.OperatorClaims, version string) (*Trust, error) {
	t := &Trust{keys: make(map[string]bool), strictKeys: make(map[string]bool)}
	for _, c := range operators {
		vr := jwt.CreateValidationResults()
		c.Validate(vr)
		if vr.IsBlocking(true) {
			return nil, fmt.Errorf("invalid operator JWT: %s", joinIssues(vr))
		}
		if err := t.addOperator(c, version); err != nil {
			return nil, err
		}
	}
	return t, nil
}
