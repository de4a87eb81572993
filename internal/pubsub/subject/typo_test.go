package subject

import "testing"

func TestCorrectTypo(t *testing.T) {
	for _, c := range []struct{ literal, pattern, want string }{
		{"ordres.new", "orders.*", "orders.new"},
		{"order.new.eu", "orders.>", "orders.new.eu"},
		{"Orders.NEW", "orders.new", "orders.new"},
		{"orders.nex", "orders.new", "orders.new"},
		{"orders.new", "orders.*", ""},
		{"orders.old", "orders.new", ""},
		{"device.17.cmd", "device.18.cmd", ""},
		{"device.1.cmd", "device.12.cmd", ""},
		{"api.v1", "api.v2", "api.v2"},
		{"a", "a.*", ""},
	} {
		if got := CorrectTypo(c.literal, c.pattern); got != c.want {
			t.Errorf("CorrectTypo(%q, %q) = %q, want %q", c.literal, c.pattern, got, c.want)
		}
	}
}
