package operator

import (
	"fmt"

	"github.com/nats-io/jwt/v2"
)

// NewTrustFromClaims returns a Trust for operators whose claims are already decoded. The version argument is this
// server's version, which is checked against the minimum version that an operator requires.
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
