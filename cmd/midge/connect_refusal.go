package main

// This file says why a server may have refused a command's connection. The server answers every failed authentication
// with the same error, so the reason has to come from the credentials themselves.

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
)

const (
	giveCredentialsAdvice = "give the user's credentials: --user and --password, --token, --creds or --nkey"
	newCredentialsAdvice  = "issue new credentials, and give them to every client that uses these"
	serverLogAdvice       = "the server logs the reason if debug is on"
)

// adviseOnRefusal returns the reason and the remedy for an error with which a server has refused the connection, or ""
// for any other error.
func (c *connectFlags) adviseOnRefusal(err error, now time.Time) string {
	// While it connects, nats.go returns most errors of a server as mere text.
	text := strings.ToLower(err.Error())
	switch {
	case strings.Contains(text, nats.MAX_ACCOUNT_CONNECTIONS_ERR):
		return "the user's account has as many connections as it may have, so its other clients cannot connect either;\n" +
			"close some, or raise the limit: max_connections in the account's limits, or conn in its JWT"
	case strings.Contains(text, nats.MAX_CONNECTIONS_ERR):
		return "the server has as many connections as it may have, so other clients cannot connect either;\n" +
			"close some, raise its max_connections, or name another server with --server"
	case errors.Is(err, nats.ErrAccountAuthExpired):
		return "the JWT of the user's account has expired; give the account a later expiry, and push it"
	case errors.Is(err, nats.ErrAuthRevoked):
		return "the account has revoked the user; " + newCredentialsAdvice
	case !errors.Is(err, nats.ErrAuthorization) && !errors.Is(err, nats.ErrAuthExpired):
		return ""
	case c.claims != nil:
		return c.adviseOnJWT(now)
	case c.creds != "" || c.jwt != "":
		return "the JWT is damaged, or is not that of a user"
	case c.publicKey != "":
		return fmt.Sprintf("the server did not accept the nkey %s: no user has it, or the user may not connect in this way;\n%s", c.publicKey, serverLogAdvice)
	case c.password != "" && c.user == "":
		return "a password needs its user: add --user"
	case c.password != "", strings.Contains(c.server, "@"):
		return "the server did not accept the credentials: the user is unknown, the password is wrong, or the user may not connect\n" +
			"in this way (allowed_connection_types); " + serverLogAdvice
	case c.token != "":
		return "the server did not accept the token; if that is the name of a user, give it with --user and --password"
	}
	return giveCredentialsAdvice
}

// adviseOnJWT returns the reasons for a refusal that the user's JWT shows.
func (c *connectFlags) adviseOnJWT(now time.Time) string {
	u, connType := c.claims, jwt.ConnectionTypeStandard
	if strings.HasPrefix(c.server, "ws://") || strings.HasPrefix(c.server, "wss://") {
		connType = jwt.ConnectionTypeWebsocket
	}
	whose := fmt.Sprintf("the JWT of user %q", u.Name)
	if u.Name == "" {
		whose = "the user's JWT"
	}
	expires, notBefore := time.Unix(u.Expires, 0), time.Unix(u.NotBefore, 0)
	switch types := u.AllowedConnectionTypes; {
	case u.Expires > 0 && !now.Before(expires):
		return fmt.Sprintf("%s expired at %s (%v ago);\n%s",
			whose, expires.UTC().Format(time.RFC3339), now.Sub(expires).Round(time.Second), newCredentialsAdvice)
	case now.Before(notBefore):
		return fmt.Sprintf("%s is not valid before %s;\nwait until then, or check the clock of the machine that issued it",
			whose, notBefore.UTC().Format(time.RFC3339))
	case len(types) > 0 && !slices.ContainsFunc(types, func(t string) bool { return strings.EqualFold(t, connType) }):
		return fmt.Sprintf("%s allows only the connection types %q, and this connection is %s;\nconnect as another user of the account", whose, types, connType)
	case c.publicKey != "" && c.publicKey != u.Subject && !u.BearerToken:
		return "the seed does not belong to " + whose + "; give the credentials file as it was issued"
	}
	reasons := "the user is revoked; its account has expired, or is unknown to the server; the key that signed it is not the account's"
	if c.publicKey == "" && !u.BearerToken {
		reasons = "its seed is missing (--seed); " + reasons
	}
	if len(u.Src) > 0 {
		reasons += fmt.Sprintf(";\nit may connect only from %q", u.Src)
	}
	if len(u.Times) > 0 {
		reasons += ";\nit may connect only at certain times of day"
	}
	return fmt.Sprintf("%s has not expired, and %s. It may be one of these:\n%s", whose, serverLogAdvice, reasons)
}
