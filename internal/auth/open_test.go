package auth_test

import (
	"net"
	"testing"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/protocol"
)

// A client without credentials stays connected after a reload if the new rules still admit such clients to the global
// account. It is closed if the new rules map such clients to a default user.
func TestRecheckWithoutCredentials(t *testing.T) {
	b := newBench(t)
	admin := &auth.User{Name: "admin", Account: b.account("SYS")}
	users := map[string]*auth.User{"admin": admin}
	open := &auth.Rules{Users: users, GlobalAccount: b.account("$G"), AllowAnonymous: true}
	named := &auth.Rules{Users: users, GlobalAccount: b.account("$G"), AllowAnonymous: true, DefaultUser: admin}
	server, client := net.Pipe()
	t.Cleanup(func() { client.Close() })
	c := b.conn(server, "")
	if err := c.Admit(&core.Grant{Account: open.GlobalAccount}); err != nil {
		t.Fatal(err)
	}
	said := protocol.DefaultConnect()
	if e := open.CheckConnAfterReload(open, c, &said); e != nil {
		t.Errorf("still open: closed with %v", e)
	}
	if e := named.CheckConnAfterReload(open, c, &said); e == nil {
		t.Error("a default user was named, and the client stays in the global account")
	}
}
