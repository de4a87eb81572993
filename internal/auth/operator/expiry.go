package operator

import (
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
)

// CheckOperators returns an error for each trusted operator whose JWT has expired. [M-5]
func (t *Trust) CheckOperators(now time.Time) (expired []error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, c := range t.current {
		if err := checkOperatorExpiry(c, now); err != nil {
			expired = append(expired, err)
		}
	}
	return expired
}

// checkIssuerExpiry returns an error if the JWT of each operator that has the key has expired. Its accounts then admit
// nobody, but keep their connections, as on nats-server.
func (t *Trust) checkIssuerExpiry(key string, now time.Time) (err error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, c := range t.current {
		if c.Subject != key && !slices.Contains(c.SigningKeys, key) {
			continue
		}
		err = checkOperatorExpiry(c, now)
		if err == nil {
			break
		}
	}
	return err
}

func checkOperatorExpiry(c *jwt.OperatorClaims, now time.Time) error {
	if at := claimTime(c.Expires); !at.IsZero() && !now.Before(at) {
		return fmt.Errorf("trusted operator %q JWT expired at %s", c.Subject, at.UTC().Format(time.RFC3339))
	}
	return nil
}
