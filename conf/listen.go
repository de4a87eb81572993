package conf

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Listen sets the address of the route listener, and the credentials that routes must present, from a URL such as
// nats://user:password@0.0.0.0:6222.
func (c *ClusterOpts) Listen(s string) error {
	if !strings.Contains(s, "://") {
		s = "nats://" + s
	}
	u, err := url.Parse(s)
	// Port -1 asks for a free port, but url.Parse rejects it. Parse the URL with port 0, then restore the -1.
	if err != nil && strings.HasSuffix(s, ":-1") {
		u, err = url.Parse(strings.TrimSuffix(s, "-1") + "0")
		if err == nil {
			u.Host = strings.TrimSuffix(u.Host, "0") + "-1"
		}
	}
	if err != nil {
		// Do not wrap the error from url.Parse, because it may contain the password.
		return errors.New("invalid cluster url: it looks like nats://user:password@host:6222, with the password percent-encoded")
	}
	host, port, err := net.SplitHostPort(u.Host)
	if err != nil {
		return errors.New("missing port in address")
	}
	c.Port, err = strconv.Atoi(port)
	isValidPort := c.Port == -1 || (c.Port >= 1 && c.Port <= 65535)
	if err != nil || !isValidPort {
		return fmt.Errorf("could not parse port %q", port)
	}
	c.Host = host
	if u.User == nil {
		return nil
	}
	password, ok := u.User.Password()
	if !ok {
		return errors.New("expected cluster password to be set")
	}
	c.Username = u.User.Username()
	c.Password = password
	c.OtherUsers = nil
	return nil
}
