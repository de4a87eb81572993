package protocol

// ShownUser returns the user name for logs, events and monitoring. It is empty if the name is the
// token, as when a leafnode has one in its URL. [L-5]
func (c *Connect) ShownUser() string {
	if c.User == c.Token {
		return ""
	}
	return c.User
}
