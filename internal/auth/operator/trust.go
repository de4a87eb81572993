package operator

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/base/pqkey"
	"github.com/midge-nats/midge/internal/base/textfile"
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// Trust is the set of operators and keys that a server trusts.
type Trust struct {
	// Operators are the claims of the trusted operators. The list is empty if the server is configured with plain
	// trusted keys instead.
	Operators []*jwt.OperatorClaims
	// SystemAccount is the system account that the operators' claims specify, or "" if they specify none.
	SystemAccount string
	// ServerURL is the URL from which an operator's accounts can be fetched, or "" if no operator specifies a URL.
	ServerURL string
	// Algorithms restricts the JWTs of accounts, users, activations and deletions.
	Algorithms auth.Algorithms

	// mu guards the fields below, which a reload replaces.
	mu         sync.RWMutex
	current    []*jwt.OperatorClaims // Operators, as of the latest reload
	keys       map[string]bool       // public keys that may sign accounts
	strictKeys map[string]bool       // true for each key of an operator that sets strict_signing_key_usage
}

// The errors for a JWT whose issuer is not accepted. [accounts.md 10]
var (
	errSigningKeyRequired = errors.New("operator requires issuer to be a signing key")
	errUntrusted          = errors.New("account not signed by a trusted operator")
)

// NewTrust returns a Trust for either a list of operators or a list of plain operator public keys. Each operator is
// given as a JWT or as the name of a file that contains a JWT. The parameter version is this server's version, which
// is checked against the minimum version that an operator requires.
func NewTrust(operators, keys []string, version string) (*Trust, error) {
	t := &Trust{keys: make(map[string]bool), strictKeys: make(map[string]bool)}
	if len(operators) > 0 && len(keys) > 0 {
		return nil, errors.New("conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	}
	for _, k := range keys {
		if pqkey.Is(k) {
			return nil, fmt.Errorf("trusted key: %w", pqkey.ErrUnsupported)
		}
		if !nkeys.IsValidPublicOperatorKey(k) {
			return nil, fmt.Errorf("trusted key %q is not a valid public operator key", k)
		}
		t.keys[k] = true
	}
	for _, text := range operators {
		c, err := readOperator(text)
		if err != nil {
			return nil, err
		}
		if err := t.addOperator(c, version); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// jwtPrefix is the start of every JWT. It is the base64 encoding of `{"` followed by a letter.
const jwtPrefix = "eyJ"

func readOperator(text string) (c *jwt.OperatorClaims, err error) {
	defer resolver.RecoverPanic(&err)
	if !strings.HasPrefix(text, jwtPrefix) {
		b, err := textfile.ReadKeyMaterial(text)
		if err != nil {
			return nil, fmt.Errorf("error parsing operator JWT: %w", err)
		}
		text, err = jwt.ParseDecoratedJWT(b)
		if err != nil {
			return nil, fmt.Errorf("error parsing operator JWT: %w", err)
		}
	}
	c, err = resolver.DecodeWith(jwt.DecodeOperatorClaims, strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("error parsing operator JWT: %w", err)
	}
	vr := jwt.CreateValidationResults()
	c.Validate(vr)
	if vr.IsBlocking(true) {
		return nil, fmt.Errorf("invalid operator JWT: %s", joinIssues(vr))
	}
	return c, nil
}

func (t *Trust) addOperator(c *jwt.OperatorClaims, version string) error {
	if err := checkMinServerVersion(c, version); err != nil {
		return err
	}
	if c.SystemAccount != "" {
		if t.SystemAccount != "" && t.SystemAccount != c.SystemAccount {
			return errors.New("operators name different system accounts")
		}
		t.SystemAccount = c.SystemAccount
	}
	if t.ServerURL == "" {
		t.ServerURL = c.AccountServerURL
	}
	t.Operators = append(t.Operators, c)
	t.current = t.Operators
	if c.StrictSigningKeyUsage {
		t.strictKeys[c.Subject] = true
	} else {
		t.keys[c.Subject] = true
	}
	for _, k := range c.SigningKeys {
		t.keys[k] = true
		t.strictKeys[k] = t.strictKeys[k] || c.StrictSigningKeyUsage
	}
	return nil
}

// checkMinServerVersion returns an error if the given server version is older than the minimum that the operator's
// claims require.
func checkMinServerVersion(c *jwt.OperatorClaims, version string) error {
	var want [3]int
	var err error
	want[0], want[1], want[2], err = jwt.ParseServerVersion(c.AssertServerVersion)
	if err != nil {
		return err
	}
	have := strings.SplitN(version, ".", len(want))
	for i, part := range []string{"major", "minor", "update"} {
		n := 0
		if i < len(have) {
			n, err = strconv.Atoi(have[i])
			if err != nil {
				return fmt.Errorf("server version %q: %w", version, err)
			}
		}
		switch {
		case want[i] > n:
			return fmt.Errorf("operator %s expected %s version %d > server %s version %d", c.Subject, part, want[i], part, n)
		case want[i] < n:
			return nil
		}
	}
	return nil
}

// checkIssuer returns an error unless the issuer's public key is trusted to sign account JWTs.
func (t *Trust) checkIssuer(issuer string) error {
	t.mu.RLock()
	defer t.mu.RUnlock()
	switch {
	case t.keys[issuer]:
		return nil
	case t.strictKeys[issuer]:
		return errSigningKeyRequired
	}
	return errUntrusted
}

// isStrict reports whether the own key of an account may sign nothing, by the account's claims or by its operator's.
func (t *Trust) isStrict(token string, c *jwt.AccountClaims) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.strictKeys[c.Issuer] || resolver.RequiresSigningKeys(token)
}

// adoptKeys takes the keys of next, and reports whether they differ.
func (t *Trust) adoptKeys(next *Trust) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isSame := maps.Equal(t.keys, next.keys) && maps.Equal(t.strictKeys, next.strictKeys)
	t.keys, t.strictKeys = next.keys, next.strictKeys
	t.current = next.current
	return !isSame
}

// operatorIDs returns the public keys of the operators, sorted.
func (t *Trust) operatorIDs() (ids []string) {
	for _, c := range t.Operators {
		ids = append(ids, c.Subject)
	}
	slices.Sort(ids)
	return ids
}

// Describe returns log lines that describe the trusted operators. The server logs them at startup.
func (t *Trust) Describe() []string {
	if len(t.Operators) == 0 {
		return nil
	}
	lines := []string{"Trusted Operators"}
	for _, c := range t.Operators {
		expires := "Never"
		if c.Expires > 0 {
			expires = time.Unix(c.Expires, 0).String()
		}
		lines = append(lines,
			fmt.Sprintf("  System  : %q", c.Audience),
			fmt.Sprintf("  Operator: %q", c.Name),
			fmt.Sprintf("  Issued  : %v", time.Unix(c.IssuedAt, 0)),
			fmt.Sprintf("  Expires : %s", expires))
	}
	return lines
}

// joinIssues joins the errors that a JWT validation found into one string.
func joinIssues(vr *jwt.ValidationResults) string {
	var list []string
	for _, i := range vr.Issues {
		if i.Blocking || i.TimeCheck {
			list = append(list, i.Description)
		}
	}
	return strings.Join(list, ", ")
}
