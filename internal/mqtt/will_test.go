package mqtt

import "testing"

// reserveAllWills reserves wills of one size until one is refused, and returns how many were not.
func reserveAllWills(a *account, size int) (n int) {
	for n <= maxServerWills.count && a.reserveWill(size) {
		n++
	}
	return n
}

// Waiting wills are limited by number and by size, for an account and for the server.
func TestWillQuotas(t *testing.T) {
	for name, c := range map[string]struct{ size, perAccount, fullAccounts int }{
		"number": {size: 100, perAccount: 32768, fullAccounts: 2},
		"size":   {size: 256 << 10, perAccount: 64, fullAccounts: 4},
	} {
		t.Run(name, func(t *testing.T) {
			s := new(Server)
			var full *account
			for range c.fullAccounts {
				full = &account{server: s}
				if n := reserveAllWills(full, c.size); n != c.perAccount {
					t.Fatalf("an account has %d wills, want %d", n, c.perAccount)
				}
			}
			late := &account{server: s}
			if n := reserveAllWills(late, c.size); n != 0 || late.willQuota.used != (willUsage{}) {
				t.Fatalf("a full server takes %d wills, and charges the account %+v", n, late.willQuota.used)
			}
			full.releaseWill(c.size)
			if n := reserveAllWills(late, c.size); n != 1 {
				t.Errorf("%d wills replace one", n)
			}
		})
	}
}
