package core

import (
	"testing"

	"github.com/midge-nats/midge/internal/base/group"
)

func TestActiveAccountsHaveAClientOrALeafnode(t *testing.T) {
	b := New(new(group.Group), nil)
	one, other := b.Account("ONE"), b.Account("OTHER")
	client := new(Conn)
	leafnode := new(Conn)
	otherClient := new(Conn)
	for i, step := range []struct {
		do   func()
		want int
	}{
		{func() { one.removeConn(client) }, 0},
		{func() { one.addLeafnode(leafnode) }, 1},
		{func() { one.addConn(client) }, 1},
		{func() { other.addConn(otherClient) }, 2},
		{func() { one.removeConn(leafnode) }, 2},
		{func() { one.removeConn(client) }, 1},
		{func() { one.removeConn(client) }, 1},
		{func() { other.removeConn(otherClient) }, 0},
	} {
		step.do()
		if b.NumActiveAccounts() != step.want {
			t.Fatalf("after step %d, %d accounts are active, want %d", i, b.NumActiveAccounts(), step.want)
		}
	}
}
